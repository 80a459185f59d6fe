//go:build k8sd

package main

import (
	"context"
	"fmt"
	"log"
	"path/filepath"
)

// k8sdDatabaseDir is where microcluster has k8sd's own database.
var k8sdDatabaseDir = filepath.Join(k8sdStateDir, "database")

type dqliteDatabase struct{ service, dir string }

func dqliteDatabases() []dqliteDatabase {
	own := dqliteDatabase{"k8sd", k8sdDatabaseDir}
	if onEtcd {
		return []dqliteDatabase{own}
	}
	return []dqliteDatabase{{"k8s-dqlite", k8sDqliteStateDir}, own}
}

// followZone does what k8sd does when Kubernetes first shows it its node, as after each of its starts: a database with
// another failure domain than that of the node's zone gets the right one, and is started again to take it.
func followZone(ctx context.Context, node string) error {
	for _, database := range dqliteDatabases() {
		changed, err := setFailureDomain(database.dir, failureDomain(node))
		if err != nil {
			return fmt.Errorf("failed to update %s failure domain: %w", database.service, err)
		}
		if !changed {
			continue
		}
		log.Printf("Updated %s failure domain", database.service)
		if err := runCommand(ctx, "snap", "restart", snapName+"."+database.service); err != nil {
			return fmt.Errorf("failed to restart %s to apply failure domain: %w", database.service, err)
		}
	}
	log.Print("the databases have the failure domain of this node")
	return nil
}
