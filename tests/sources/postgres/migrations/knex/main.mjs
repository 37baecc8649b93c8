// Creates the outbox table as a Knex migration usually would.
import knex from "knex";

const db = knex({ client: "pg", connection: process.argv[2] });
await db.schema.createTable("nixie_outbox", (table) => {
  table.increments("id");
  table.uuid("uuid").defaultTo(db.fn.uuid());
  table.timestamp("created_at").defaultTo(db.fn.now());
  table.string("queue");
  table.jsonb("message");
});
await db.destroy();
