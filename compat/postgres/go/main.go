// Prints what pgx gets from the server at a URL, in each of its query modes.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func printRows(rows pgx.Rows) {
	for rows.Next() {
		fmt.Printf("%v\n", must(rows.Values()))
	}
	fmt.Println(must(rows.CommandTag(), rows.Err()))
}

func main() {
	ctx := context.Background()
	connection := must(pgx.Connect(ctx, os.Args[1]))
	defer connection.Close(ctx)
	const query = "SELECT * FROM items WHERE id = ANY ($1) AND (made < $2 OR price < $3) ORDER BY id LIMIT $4"
	modes := []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec}
	for _, mode := range modes {
		printRows(must(connection.Query(ctx, query, mode, []int32{1, 2}, time.Unix(1800000000, 0).UTC(), 0.5, 10)))
	}
	printRows(must(connection.Query(ctx, "SELECT name FROM items WHERE id = $1", pgx.QueryExecModeSimpleProtocol, 1)))

	batch := &pgx.Batch{}
	for item := range 4 {
		batch.Queue("SELECT n FROM totals WHERE item = $1", item)
	}
	results := connection.SendBatch(ctx, batch)
	for range batch.Len() {
		printRows(must(results.Query()))
	}
	fmt.Println(results.Close(), connection.Ping(ctx))
}
