package main

import (
	"cmp"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// sharedPKI is what is the same on all nodes, by its path below pkiDir without .crt and .key. k8sd keeps it in its database.
type sharedPKI map[string]clusterKey

const (
	etcdCA       = "etcd/ca"
	kubernetesCA = "ca"
	year         = 365 * 24 * time.Hour
)

// certificate describes one that is to be made. Without a signer it is a CA.
type certificate struct {
	path, signer, name string
	groups, hosts      []string
	addresses          []net.IP
	// valid is 20 years if it is zero.
	valid time.Duration
	// bare is without extensions, as MicroK8s signs the certificates of its clients.
	bare bool
}

func (c *certificate) nameNode(node, address string) {
	c.addNames([]string{node, address, "127.0.0.1", "::1"})
}

func (c *certificate) addNames(names []string) {
	for _, name := range names {
		if address := net.ParseIP(name); address != nil {
			c.addresses = append(c.addresses, address)
		} else {
			c.hosts = append(c.hosts, name)
		}
	}
}

func newSharedPKI() (sharedPKI, error) {
	wanted := []certificate{
		{path: etcdCA, name: "etcd-ca"},
		{path: "apiserver-etcd-client", signer: etcdCA, name: "kube-apiserver-etcd-client"},
	}
	if hasRealAPIServer() {
		wanted = append(wanted,
			certificate{path: kubernetesCA, name: "kubernetes-ca"},
			certificate{path: "admin", signer: kubernetesCA, name: "kubernetes-admin", groups: []string{"system:masters"}, bare: onMicroK8s},
			certificate{path: "serviceaccount", signer: kubernetesCA, name: "serviceaccount"})
	}
	pki := sharedPKI{}
	for _, one := range wanted {
		made, err := pki.issue(one)
		if err != nil {
			return nil, err
		}
		pki[one.path] = made
	}
	return pki, nil
}

// write puts the shared certificates and new ones for this node below dir. The key of etcd's CA stays in the database.
func (pki sharedPKI) write(dir, node, address string) error {
	if err := os.MkdirAll(filepath.Join(dir, "etcd"), 0o700); err != nil {
		return err
	}
	own := []certificate{
		{path: "etcd/server", signer: etcdCA, name: "kube-etcd"},
		{path: "etcd/peer", signer: etcdCA, name: "kube-etcd-peer"},
	}
	if hasRealAPIServer() {
		own = append(own, certificate{path: apiServerCert, signer: kubernetesCA, name: "kube-apiserver"})
	}
	for _, one := range own {
		one.nameNode(node, address)
		if one.path == apiServerCert {
			one.addNames(joinOptions().sans())
			if hasPodNetwork() {
				one.addNames([]string{apiServiceAddress})
			}
		}
		made, err := pki.issue(one)
		if err != nil {
			return err
		}
		if err := writeCertificate(dir, one.path, made.Crt, made.Key); err != nil {
			return err
		}
	}
	for path, pair := range pki {
		if path == etcdCA {
			continue
		}
		if err := writeCertificate(dir, path, pair.Crt, pair.Key); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, etcdCA+".crt"), pki[etcdCA].Crt, 0o600)
}

// issue makes a certificate of k8sd's kind: RSA of 2048 bits, the key in PKCS #1, for servers and clients alike.
func (pki sharedPKI) issue(wanted certificate) (clusterKey, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return clusterKey{}, fmt.Errorf("generate a key for %s: %w", wanted.name, err)
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: wanted.name, Organization: wanted.groups},
		NotBefore:             time.Now().Add(-24 * time.Hour),
		NotAfter:              time.Now().Add(cmp.Or(wanted.valid, 20*year)),
		DNSNames:              wanted.hosts,
		IPAddresses:           wanted.addresses,
		BasicConstraintsValid: true,
		IsCA:                  wanted.signer == "",
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	signer := tls.Certificate{Leaf: template, PrivateKey: key}
	if template.IsCA {
		template.KeyUsage |= x509.KeyUsageCertSign
	} else {
		template.KeyUsage |= x509.KeyUsageKeyEncipherment | x509.KeyUsageDataEncipherment
		if signer, err = tls.X509KeyPair(pki[wanted.signer].Crt, pki[wanted.signer].Key); err != nil {
			return clusterKey{}, fmt.Errorf("read %s: %w", wanted.signer, err)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, key.Public(), signer.PrivateKey)
	if err == nil && wanted.bare {
		der, err = signAsVersion1(der, signer.PrivateKey.(*rsa.PrivateKey))
	}
	if err != nil {
		return clusterKey{}, fmt.Errorf("sign the certificate of %s: %w", wanted.name, err)
	}
	private := &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	if wanted.bare {
		// `openssl genrsa` of OpenSSL 3 writes PKCS #8.
		private.Type = "PRIVATE KEY"
		private.Bytes, err = x509.MarshalPKCS8PrivateKey(key)
	}
	return clusterKey{Crt: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), Key: pem.EncodeToMemory(private)}, err
}

// signAsVersion1 signs a certificate again without its version and its extensions, which are its only tagged fields. That is
// what `openssl x509 -req` of OpenSSL 3.0 writes if it is given no extension. Go itself writes only version 3.
func signAsVersion1(der []byte, authority *rsa.PrivateKey) ([]byte, error) {
	var made struct {
		Fields    []asn1.RawValue
		Algorithm asn1.RawValue
		Signature asn1.BitString
	}
	if _, err := asn1.Unmarshal(der, &made); err != nil {
		return nil, err
	}
	made.Fields = slices.DeleteFunc(made.Fields, func(field asn1.RawValue) bool { return field.Class == asn1.ClassContextSpecific })
	signed, err := asn1.Marshal(made.Fields)
	if err != nil {
		return nil, err
	}
	digest := sha256.Sum256(signed)
	if made.Signature.Bytes, err = rsa.SignPKCS1v15(nil, authority, crypto.SHA256, digest[:]); err != nil {
		return nil, err
	}
	return asn1.Marshal(made)
}
