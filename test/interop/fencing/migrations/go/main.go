// Applies the directory "migrations" to DATABASE_URL with the tool that the argument names.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"os"

	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/postgres"
	_ "github.com/golang-migrate/migrate/v4/source/file"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
)

func up(tool, url string) error {
	switch tool {
	case "goose":
		db, err := sql.Open("pgx", url)
		if err != nil {
			return err
		}
		return goose.Up(db, "migrations")
	case "golang-migrate":
		migrations, err := migrate.New("file://migrations", url+"?sslmode=disable")
		if err != nil {
			return err
		}
		return migrations.Up()
	}
	return fmt.Errorf("unknown tool %q", tool)
}

func main() {
	if err := up(os.Args[1], os.Getenv("DATABASE_URL")); err != nil {
		log.Fatal(err)
	}
}
