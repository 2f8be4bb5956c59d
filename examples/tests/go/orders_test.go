// quorate dev -- go test ./...
package orders

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestAnOrderGetsTheFirstID(t *testing.T) {
	ctx := t.Context()
	connection, err := pgx.Connect(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close(ctx)
	if _, err := connection.Exec(ctx, "create table orders (id serial primary key, item text)"); err != nil {
		t.Fatal(err)
	}
	var id int
	err = connection.QueryRow(ctx, "insert into orders (item) values ($1) returning id", "tea").Scan(&id)
	if err != nil || id != 1 {
		t.Fatalf("id %d, error %v", id, err)
	}
}
