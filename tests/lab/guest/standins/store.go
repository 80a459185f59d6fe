package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/canonical/go-dqlite/v2/app"
	"github.com/canonical/go-dqlite/v2/driver"
)

// store is the datastore's table: an append-only log, like kine's, in which the newest row of a name holds. A row's id
// is its revision. Nothing is compacted.
type store struct {
	node    *app.App
	db      *sql.DB
	watches *watches
	writing chan struct{} // full during a write: dqlite refuses a second one meanwhile
}

// schema has a first row, because the API server refuses revision 0.
//
// version counts the rows since the key was created, and is 0 in a row that deletes it. created is the id of the row
// that created the key, and 0 in that row itself.
const schema = `
CREATE TABLE IF NOT EXISTS kine (
	id INTEGER PRIMARY KEY AUTOINCREMENT,
	name TEXT NOT NULL,
	created INTEGER NOT NULL,
	version INTEGER NOT NULL,
	value BLOB NOT NULL
);
INSERT OR IGNORE INTO kine VALUES (1, 'first', 0, 1, x'00');
CREATE INDEX IF NOT EXISTS kine_name_id ON kine (name, id);
`

func openStore(node *app.App) (*store, error) {
	db, err := openPatiently(node.Driver(), "k8s")
	if err != nil {
		return nil, err
	}
	// Few connections: each is a TLS session to the leader, in guests that have little of everything.
	db.SetMaxOpenConns(4)
	db.SetMaxIdleConns(4)
	return &store{node: node, db: db, writing: make(chan struct{}, 1)}, nil
}

// prepare makes the table, unless it is there: a start must not add entries to the log.
func (s *store) prepare(ctx context.Context) error {
	var tables int
	const query = `SELECT count(*) FROM sqlite_master WHERE name IN ('kine', 'kine_name_id')`
	if err := s.db.QueryRowContext(ctx, query).Scan(&tables); err != nil {
		return fmt.Errorf("look for the table: %w", err)
	}
	if tables == 2 {
		return nil
	}
	if _, err := s.db.ExecContext(ctx, schema); err != nil {
		return fmt.Errorf("make the table: %w", err)
	}
	return nil
}

func (s *store) close() {
	if err := s.db.Close(); err != nil {
		log.Printf("close the database: %v", err)
	}
}

// change is a write of one key.
type change struct {
	name    string
	value   []byte
	deletes bool
	// What the key must have now, unless nil. A key that is not there has 0 for both.
	ifID, ifVersion *int64
}

var errChanged = errors.New("somebody else was faster")

// write returns the new row's id once a majority of the voters has it on disk. It is one statement, as in the original:
// of two that expect the same, one fails.
func (s *store) write(ctx context.Context, c change) (int64, error) {
	const statement = `INSERT INTO kine (name, created, version, value)
		SELECT ?1, coalesce(nullif(old.created, 0), old.id, 0), iif(?2, 0, coalesce(old.version, 0) + 1), coalesce(?5, x'')
		FROM (SELECT 1) LEFT JOIN kine old ON old.id = (SELECT max(id) FROM kine WHERE name = ?1) AND old.version > 0
		WHERE (?3 IS NULL OR ?3 = coalesce(old.id, 0)) AND (?4 IS NULL OR ?4 = coalesce(old.version, 0))
			AND NOT (?2 AND old.id IS NULL)`
	result, err := s.execInTurn(ctx, statement, c.name, c.deletes, c.ifID, c.ifVersion, c.value)
	if err != nil {
		return 0, fmt.Errorf("insert %q: %w", c.name, err)
	}
	if count, err := result.RowsAffected(); err != nil || count == 0 {
		return 0, errors.Join(errChanged, err)
	}
	s.watches.written(c.name)
	return result.LastInsertId()
}

// execInTurn waits for this node's other writes, and repeats the statement while another node's write locks it out.
func (s *store) execInTurn(ctx context.Context, statement string, args ...any) (sql.Result, error) {
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		result, err := s.db.ExecContext(ctx, statement, args...)
		var refusal driver.Error
		if !errors.As(err, &refusal) || refusal.Code&0xff != driver.ErrBusy {
			return result, err
		}
		time.Sleep(pause)
	}
}

// put writes a key whatever it has now.
func (s *store) put(ctx context.Context, name string, value []byte) (int64, error) {
	return s.write(ctx, change{name: name, value: value})
}

// swap writes a key only if its newest row has this id, or if it is not there, for 0.
func (s *store) swap(ctx context.Context, name string, value string, newest int64) (int64, error) {
	return s.write(ctx, change{name: name, value: []byte(value), ifID: &newest})
}

var errNoKey = errors.New("no such key")

// found is what a read of one key came back with.
type found struct {
	id    int64 // of the row; 0 without one
	value []byte
}

// find reads one key from the leader.
func (s *store) find(ctx context.Context, name string) (found, error) {
	page, err := s.read(ctx, spanOf(name, ""), 0, noLimit)
	if err != nil || len(page.records) == 0 {
		return found{}, err
	}
	return found{page.records[0].id, page.records[0].value}, nil
}

type row struct {
	name  string
	value []byte
}

// list returns the newest row of each name within a prefix, by name.
func (s *store) list(ctx context.Context, prefix string) ([]row, error) {
	page, err := s.read(ctx, span{prefix, prefix + lastName}, 0, noLimit)
	var all []row
	for _, r := range page.records {
		all = append(all, r.row)
	}
	return all, err
}

// ping reads from the leader: the check that the original's health check makes.
func (s *store) ping(ctx context.Context) error {
	var one int
	if err := s.db.QueryRowContext(ctx, `SELECT count(*) FROM kine WHERE id = -1`).Scan(&one); err != nil {
		return fmt.Errorf("read from the leader: %w", err)
	}
	return nil
}
