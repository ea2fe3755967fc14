// Prints what node-postgres gets from the server at a URL. It sends all parameters as text without a type.
import pg from "pg";

const pool = new pg.Pool({ connectionString: process.argv[2], max: 20 });
const queries = [
  ["SELECT * FROM items ORDER BY id LIMIT $1 OFFSET $2", [2, 0]],
  ["SELECT id, price * $2 AS total FROM items WHERE id = ANY ($1) ORDER BY id", [[1, 2], 1.5]],
  ["SELECT id FROM items WHERE made < $1 AND active = $2", [new Date("2027-01-01T00:00:00Z"), true]],
  ["SELECT $1::text AS text, $2::int[] AS numbers", [{ a: "b" }, [1, null]]],
  ["SELECT id FROM items WHERE id = $1", ["one"]],
];
for (const [index, [text, values]] of queries.entries()) {
  const result = await pool.query({ name: `query${index}`, text, values }).catch((error) => ({ rows: error.code }));
  console.log(JSON.stringify([result.rows, result.rowCount, result.fields?.map((field) => field.dataTypeID)]));
}
const count = (item) => pool.query("SELECT n FROM totals WHERE item = $1", [item]).then((result) => result.rows);
console.log(JSON.stringify(await Promise.all(Array.from({ length: 40 }, (_, index) => count(index % 4)))));
await pool.end();
