# shellcheck shell=sh
# On the witness: the first node of another pair, with the stock programs. Its second node is off.
database=/etc/corosync/qdevice/net/nssdb
authority=/etc/corosync/qnetd/nssdb

start() { # CLUSTER TLS
    pkill -x corosync-qdevic || true
    pkill -x corosync || true
    while pgrep -x 'corosync|corosync-qdevic' >/dev/null; do sleep 0.2; done
    cat >/etc/corosync/corosync.conf <<END
totem {
    version: 2
    cluster_name: $1
    interface {
        mcastport: 5505
    }
}
nodelist {
    node {
        ring0_addr: WITNESS
        nodeid: 1
    }
    node {
        ring0_addr: 10.77.0.98
        nodeid: 2
    }
}
quorum {
    provider: corosync_votequorum
    device {
        model: net
        votes: 1
        net {
            host: WITNESS
            tls: $2
            algorithm: ffsplit
        }
    }
}
END
    corosync </dev/null >/dev/null 2>&1
    until corosync-cmapctl >/dev/null 2>&1; do sleep 0.2; done
    mkdir -p /run/corosync-qdevice
    setsid corosync-qdevice -f -d </dev/null >/run/qdevice.log 2>&1 &
}

expect_refused() { # WHO WORDS
    until grep -i -m1 "$2" /run/qdevice.log; do sleep 0.5; done
    if corosync-quorumtool | grep ' A,V,'; then
        echo "$1 has got a vote" >&2
        exit 1
    fi
    echo "$1 is refused"
}

start stranger off
expect_refused 'a client without TLS' 'incompatible tls'

corosync-qdevice-net-certutil -i -c $authority/qnetd-cacert.crt >/dev/null
start stranger required
expect_refused 'a client without a certificate' 'error.*Disconnecting from server'

corosync-qdevice-net-certutil -r -n other >/dev/null 2>&1
corosync-qnetd-certutil -s -c $database/qdevice-net-node.crq -n other >/dev/null
corosync-qdevice-net-certutil -M -c $authority/cluster-other.crt >/dev/null
start other required
until corosync-quorumtool | grep ' A,V,'; do sleep 0.5; done
corosync-qnetd-tool -s | grep 'Connected clusters:.*2'
