// Creates the outbox table from a GORM model without defaults. Such a model writes the zero UUID into every row.
package main

import (
	"log"
	"os"
	"time"

	"github.com/google/uuid"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

type Row struct {
	ID        uint
	UUID      uuid.UUID `gorm:"type:uuid"`
	CreatedAt time.Time
	Queue     string
	Message   string
}

func main() {
	db, err := gorm.Open(postgres.Open(os.Args[1]))
	if err == nil {
		err = db.Table("nixie_outbox").AutoMigrate(&Row{})
	}
	if err != nil {
		log.Fatal(err)
	}
}
