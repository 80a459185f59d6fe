package main

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"testing"
)

func TestABareCertificateIsOfVersion1AndIdentifiesAClient(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	authority, err := sharedPKI{}.issue(certificate{name: "ca"})
	must(err)
	groups := []string{"system:masters"}
	admin, err := sharedPKI{kubernetesCA: authority}.issue(certificate{signer: kubernetesCA, name: "admin", groups: groups, bare: true})
	must(err)
	pair, err := tls.X509KeyPair(admin.Crt, admin.Key)
	must(err)
	if leaf := pair.Leaf; leaf.Version != 1 || !slices.Equal(leaf.Subject.Organization, groups) {
		t.Errorf("the certificate of %v has version %d", leaf.Subject, leaf.Version)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority.Crt)
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	must(err)
}
