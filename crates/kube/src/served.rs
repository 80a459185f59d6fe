//! An API server on loopback, for the tests of the real client. It lists, watches and deletes, and accepts other changes
//! without making them.
#![allow(clippy::unwrap_used, reason = "only tests use it")]

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

#[derive(Default)]
pub struct Served {
    /// As JSON, by the last word of their collection's path, and their name.
    objects: BTreeMap<String, BTreeMap<String, String>>,
    /// The open watches, with their collection.
    pub watches: Vec<(String, TcpStream)>,
    /// Method and path of each request but the watches.
    pub requests: Vec<String>,
    /// The answer to every request.
    pub refusal: Option<u16>,
}

#[derive(Clone, Default)]
pub struct Server(Arc<Mutex<Served>>);

impl Server {
    /// Also writes a kubeconfig that names it.
    pub fn start(config: &Config, paths: &Paths) -> Self {
        let (listener, server) = (TcpListener::bind("127.0.0.1:0").unwrap(), Self::default());
        let cluster = json!({"server": format!("http://{}", listener.local_addr().unwrap())});
        let text = json!({
            "current-context": "it",
            "contexts": [{"name": "it", "context": {"cluster": "it"}}],
            "clusters": [{"name": "it", "cluster": cluster}],
        });
        let file = paths.at(&config.k8s.kubeconfig);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text.to_string()).unwrap();
        let own = server.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let own = own.clone();
                std::thread::spawn(move || own.serve(&stream));
            }
        });
        server
    }

    pub fn lock(&self) -> MutexGuard<'_, Served> {
        self.0.lock().unwrap()
    }

    fn serve(&self, mut stream: &TcpStream) -> Option<()> {
        let mut reader = BufReader::new(stream);
        loop {
            let head = (&mut reader).lines().map_while(Result::ok);
            let head = Vec::from_iter(head.take_while(|line| !line.is_empty()));
            let (method, rest) = head.first()?.split_once(' ')?;
            let target = rest.split(' ').next()?;
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            let query = BTreeMap::from_iter(form_urlencoded::parse(query.as_bytes()).into_owned());
            let length = head
                .iter()
                .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let mut body = vec![0; length.unwrap_or(0)];
            reader.read_exact(&mut body).ok()?;
            let mut served = self.lock();
            if query.contains_key("watch") && served.refusal.is_none() {
                stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").ok()?;
                let collection = path.rsplit('/').next()?.into();
                served.watches.push((collection, stream.try_clone().ok()?));
                return None;
            }
            served.requests.push(format!("{method} {path}"));
            let (status, text) = match served.refusal {
                Some(status) => (status, String::new()),
                None => served.answer(method, path, &query, &body),
            };
            drop(served);
            let length = text.len();
            let answer = format!("HTTP/1.1 {status} -\r\ncontent-length: {length}\r\n\r\n{text}");
            stream.write_all(answer.as_bytes()).ok()?;
        }
    }
}

impl Served {
    /// Adds or replaces an object, and tells the open watches.
    pub fn put(&mut self, collection: &str, object: &Value) {
        let name = object["metadata"]["name"].as_str().unwrap();
        let all = self.objects.entry(collection.into()).or_default();
        all.insert(name.into(), object.to_string());
        self.announce(collection, "MODIFIED", object);
    }

    pub fn count(&self, collection: &str) -> usize {
        self.objects.get(collection).map_or(0, BTreeMap::len)
    }

    pub fn announce(&mut self, collection: &str, kind: &str, object: &Value) {
        for (_, stream) in self.watches.iter_mut().filter(|one| one.0 == collection) {
            let event = format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n");
            let _ = stream.write_all(event.as_bytes());
        }
    }

    fn answer(
        &mut self,
        method: &str,
        path: &str,
        query: &BTreeMap<String, String>,
        body: &[u8],
    ) -> (u16, String) {
        let (rest, last) = path.rsplit_once('/').unwrap();
        if method == "DELETE" {
            let collection = rest.rsplit('/').next().unwrap();
            let all = self.objects.entry(collection.into()).or_default();
            let Some(found) = all.remove(last) else {
                return (404, String::new());
            };
            let [mut object, options] =
                [found.as_bytes(), body].map(|text| serde_json::from_slice::<Value>(text).unwrap());
            let grace = &options["gracePeriodSeconds"];
            if *grace == 0 {
                self.announce(collection, "DELETED", &object);
            } else {
                object["metadata"]["deletionGracePeriodSeconds"] = grace.clone();
                self.put(collection, &object);
            }
            return (200, object.to_string());
        } else if method != "GET" {
            return (200, "{}".into());
        }
        let number = |key: &str| query.get(key)?.parse::<usize>().ok();
        // The server's cache knows no pages.
        let limit = number("limit").filter(|_| number("resourceVersion") != Some(0));
        let (first, all) = (number("continue").unwrap_or(0), self.objects.get(last));
        let page = all.into_iter().flat_map(BTreeMap::values).skip(first);
        let page = Vec::from_iter(page.take(limit.unwrap_or(usize::MAX)).map(String::as_str));
        let next = Some(first + page.len()).filter(|next| *next < self.count(last));
        let next = next.map(|next| next.to_string()).unwrap_or_default();
        let metadata = json!({"continue": next, "resourceVersion": "1"});
        let items = page.join(",");
        (
            200,
            format!(r#"{{"metadata":{metadata},"items":[{items}]}}"#),
        )
    }
}
