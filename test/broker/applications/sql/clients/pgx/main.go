// Checks pgx, in each of its query exec modes, against the server in libpq's environment variables.
package main

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

var ctx = context.Background()

func main() {
	for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
		check(mode)
	}
}

func check(mode string) {
	defer func() {
		if cause := recover(); cause != nil {
			fmt.Println("FAILED", mode, cause)
		}
	}()
	pool := must(pgxpool.New(ctx, "default_query_exec_mode="+mode))
	defer pool.Close()
	exec := func(sql string, args ...any) string { return must(pool.Exec(ctx, sql, args...)).String() }
	rows := func(sql string, args ...any) [][]any {
		return must(pgx.CollectRows(must(pool.Query(ctx, sql, args...)), func(row pgx.CollectableRow) ([]any, error) {
			return row.Values()
		}))
	}
	exec("drop table if exists pgx")
	exec("create table pgx (id int primary key, n bigint, price float, name text, photo bytea, sold timestamptz, " +
		"tags text[], parts bytea[])")

	photo := []byte{0, 'h', 'i', '\\', 255}
	sold := time.Date(2026, 1, 2, 3, 4, 5, 6000, time.UTC)
	tags := []string{`a,"b\`, "NULL"}
	equal(exec("insert into pgx values ($1, $2, $3, $4, $5, $6, $7, $8)",
		1, 5, 1234567.89, `\x41`, []byte("old"), sold, tags, [][]byte{photo, {}}), "INSERT 0 1")
	equal(exec("update pgx set n = n + $1, photo = $2, sold = sold + $3 where id = $4", -2, photo, time.Hour, 1),
		"UPDATE 1")
	equal(rows("select n, price, name, photo, parts[1], sold = $1 from pgx where id = any($2) and tags = $3",
		sold.Add(time.Hour), []int{1, 2}, tags), [][]any{{int64(3), 1234567.89, `\x41`, photo, photo, true}})
	equal(rows("select id from pgx where photo = any($1) and ($2::text is null or name like $2) limit $3",
		[][]byte{photo}, nil, 1), [][]any{{int32(1)}})
	var stored []string
	must(0, pool.QueryRow(ctx, "select tags from pgx").Scan(&stored))
	equal(stored, tags)

	must(0, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		batch := &pgx.Batch{}
		batch.Queue("select n from pgx where id = $1 for update", 1)
		batch.Queue("insert into pgx (id, photo) select $1, $2 where not exists (select 1 from pgx where id = $1)", 2, photo)
		return tx.SendBatch(ctx, batch).Close()
	}))
	equal(rows("select count(*) from pgx where photo = $1", photo), [][]any{{int64(2)}})
	fmt.Println("ok", mode)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal(actual, expected any) {
	if !reflect.DeepEqual(actual, expected) {
		panic(fmt.Sprintf("%#v is not %#v", actual, expected))
	}
}
