// A counter in MySQL, which loses an update if two requests race.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"net/http"

	_ "github.com/go-sql-driver/mysql"
)

var schema = []string{
	"CREATE TABLE IF NOT EXISTS posts (id INT PRIMARY KEY, likes INT)",
	"INSERT IGNORE INTO posts VALUES (1, 0)",
}

func main() {
	db, err := sql.Open("mysql", "blog:user-secret@tcp(db:3306)/blog")
	if err != nil {
		log.Fatal(err)
	}
	for _, statement := range schema {
		if _, err := db.Exec(statement); err != nil {
			log.Fatal(err)
		}
	}
	http.HandleFunc("/likes", func(response http.ResponseWriter, request *http.Request) {
		var likes int
		err := db.QueryRow("SELECT likes FROM posts WHERE id = 1").Scan(&likes)
		if err == nil && request.Method == http.MethodPost {
			likes++
			_, err = db.Exec("UPDATE posts SET likes = ? WHERE id = 1", likes)
		}
		if err != nil {
			http.Error(response, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(response, `{"likes": %d}`, likes)
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
