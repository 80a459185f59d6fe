package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

const (
	// lastName sorts after every name.
	lastName = "\U0010FFFF"
	noLimit  = -1
)

// span is the names from one on, up to but without another.
type span struct{ from, to string }

// spanOf reads a range as etcd's API writes it. A text in dqlite ends at a NUL, so the next byte takes its place: no
// name contains either.
func spanOf(key, end string) span {
	switch end {
	case "":
		end = key + "\x00"
	case "\x00":
		end = lastName
	}
	return span{strings.ReplaceAll(key, "\x00", "\x01"), strings.ReplaceAll(end, "\x00", "\x01")}
}

func (s span) contains(name string) bool { return s.from <= name && name < s.to }

// record is a whole row of the table.
type record struct {
	row
	id, created, version int64
}

// page is the beginning of a span.
type page struct {
	revision int64 // the datastore's newest
	count    int64 // of the keys in the whole span
	records  []record
}

// read returns up to limit keys by name, as they were at a revision, or as they are for 0. One query gives all of it, so
// that the revision fits the keys: its first row has the two numbers.
func (s *store) read(ctx context.Context, names span, at, limit int64) (page, error) {
	const query = `WITH live AS (SELECT id, name FROM kine WHERE version > 0 AND id IN
			(SELECT max(id) FROM kine WHERE name >= ?1 AND name < ?2 AND (?3 = 0 OR id <= ?3) GROUP BY name))
		SELECT '', (SELECT max(id) FROM kine), 0, (SELECT count(*) FROM live), NULL
		UNION ALL SELECT name, id, created, version, value FROM kine WHERE id IN (SELECT id FROM live ORDER BY name LIMIT ?4)
		ORDER BY 1`
	all, err := selectAll(ctx, s.db, func(r *record) []any {
		return []any{&r.name, &r.id, &r.created, &r.version, &r.value}
	}, query, names.from, names.to, at, limit)
	if err == nil && len(all) == 0 {
		err = sql.ErrNoRows
	}
	if err != nil {
		return page{}, fmt.Errorf("select %q: %w", names.from, err)
	}
	return page{revision: all[0].id, count: all[0].version, records: all[1:]}, nil
}

// event is a row with the one before it of the same name, whose version is 0 if the key was not there.
type event struct{ now, before record }

// events returns what happened in a span after one revision and up to another.
func (s *store) events(ctx context.Context, names span, after, upTo int64) ([]event, error) {
	const query = `SELECT k.name, k.id, k.created, k.version, k.value,
			k.name, coalesce(old.id, 0), coalesce(old.created, 0), coalesce(old.version, 0), old.value
		FROM kine k LEFT JOIN kine old ON old.id = (SELECT max(id) FROM kine WHERE name = k.name AND id < k.id)
		WHERE k.id IN (SELECT id FROM kine INDEXED BY kine_name_id WHERE name >= ? AND name < ? AND id > ? AND id <= ?)
		ORDER BY k.id`
	return selectAll(ctx, s.db, func(e *event) []any {
		return []any{
			&e.now.name, &e.now.id, &e.now.created, &e.now.version, &e.now.value,
			&e.before.name, &e.before.id, &e.before.created, &e.before.version, &e.before.value,
		}
	}, query, names.from, names.to, after, upTo)
}

// changes returns id and name of each row after a revision; for 0, of the newest row alone.
func (s *store) changes(ctx context.Context, after int64) ([]record, error) {
	const query = `SELECT id, name FROM kine WHERE id > coalesce(nullif(?, 0), (SELECT max(id) FROM kine) - 1) ORDER BY id`
	return selectAll(ctx, s.db, func(r *record) []any { return []any{&r.id, &r.name} }, query, after)
}

// newest is the datastore's revision.
func (s *store) newest(ctx context.Context) (revision int64, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT max(id) FROM kine`).Scan(&revision)
	return revision, err
}

// size is the bytes of the database's pages.
func (s *store) size(ctx context.Context) (bytes int64, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT page_count * page_size FROM pragma_page_count(), pragma_page_size()`).Scan(&bytes)
	return bytes, err
}

// selectAll scans each row of a query into the fields of a new T.
func selectAll[T any](ctx context.Context, db *sql.DB, fields func(*T) []any, query string, args ...any) ([]T, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []T
	for rows.Next() {
		var one T
		if err := rows.Scan(fields(&one)...); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, rows.Err()
}
