//go:build k8sd

package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"

	"github.com/canonical/microcluster/v2/state"
)

// foundPKI makes the cluster's certificates, and keeps them in k8sd's database for the nodes that join.
func foundPKI(ctx context.Context, s state.State) error {
	pki, err := newSharedPKI()
	if err != nil {
		return err
	}
	text, err := json.Marshal(pki)
	if err != nil {
		return err
	}
	err = s.Database().Transaction(ctx, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO cluster_configs (key, value) VALUES ('pki', ?)`, string(text))
		return err
	})
	if err != nil {
		return fmt.Errorf("keep the certificates: %w", err)
	}
	return installPKI(s, pki)
}

// joinPKI takes the cluster's certificates from k8sd's database.
func joinPKI(ctx context.Context, s state.State) error {
	var pki sharedPKI
	err := s.Database().Transaction(ctx, func(ctx context.Context, tx *sql.Tx) error {
		var text string
		if err := tx.QueryRowContext(ctx, `SELECT value FROM cluster_configs WHERE key = 'pki'`).Scan(&text); err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &pki)
	})
	if err != nil {
		return fmt.Errorf("read the certificates: %w", err)
	}
	return installPKI(s, pki)
}

// installPKI writes this node's certificates, and the control plane's arguments, which name them.
func installPKI(s state.State, pki sharedPKI) error {
	if err := pki.write(pkiDir, s.Name(), s.Address().Hostname()); err != nil {
		return err
	}
	if hasWorkloads() {
		for _, service := range []string{"kube-controller-manager", "kube-scheduler"} {
			if err := writeServiceArgs(service, leaderArgs(service)); err != nil {
				return err
			}
		}
	}
	return writeServiceArgs("kube-apiserver", apiServerArgs(s.Address().Hostname()))
}
