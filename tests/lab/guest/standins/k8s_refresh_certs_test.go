package main

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRefreshCertsRefusesWhatTheSnapRefuses(t *testing.T) {
	for line, canSelect := range map[string]bool{
		"":                          true,
		"--expires-in 1h30m":        true,
		"--expires-in 1y apiserver": true,
		"--expires-in 1y --certificates apiserver,etcd": true,
		"--expires-in 1y --certificates apiserver":      false,
	} {
		if _, err := parseRenewal(strings.Fields(line), canSelect); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

func TestRefreshCertsRenewsAllUnlessSomeAreNamedAndForgetsNames(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, pki := t.TempDir(), sharedPKI{}
	for _, one := range []certificate{
		{path: kubernetesCA, name: "ca"},
		{path: "admin", signer: kubernetesCA, name: "admin", groups: []string{"system:masters"}},
		{path: apiServerCert, signer: kubernetesCA, name: "server", hosts: []string{"old"}},
	} {
		made, err := pki.issue(one)
		must(err)
		pki[one.path] = made
		must(writeCertificate(dir, one.path, made.Crt, made.Key))
	}
	after := func(line, path string) *x509.Certificate {
		wanted, err := parseRenewal(strings.Fields(line), true)
		must(err)
		must(wanted.reissue(dir))
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, path+".crt"), filepath.Join(dir, path+".key"))
		must(err)
		return pair.Leaf
	}
	if time.Until(after("--expires-in 2d --certificates apiserver", "admin").NotAfter) < year {
		t.Error("a certificate that was not named is renewed")
	}
	if admin := after("--expires-in 6mo", "admin"); time.Until(admin.NotAfter) > year || admin.Subject.Organization == nil {
		t.Errorf("%v lasts until %v", admin.Subject, admin.NotAfter)
	}
	names := after("--expires-in 1y --extra-sans new", apiServerCert).DNSNames
	if slices.Contains(names, "old") || !slices.Contains(names, "new") {
		t.Errorf("the names are %v", names)
	}
}
