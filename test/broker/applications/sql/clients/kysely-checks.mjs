// Checks Kysely against the server in libpq's environment variables. The argument is the directory that it is in.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { Pool } from 'pg'

const { Kysely, PostgresDialect } = createRequire(`${process.argv[2]}/`)('kysely')
const pool = new Pool({ ssl: { ca: readFileSync(process.env.PGSSLROOTCERT) } })
const db = new Kysely({ dialect: new PostgresDialect({ pool }) })

await db.schema
  .createTable('pets')
  .addColumn('id', 'integer', column => column.primaryKey())
  .addColumn('age', 'integer', column => column.defaultTo(1))
  .addColumn('photo', 'bytea')
  .execute()
const photo = Buffer.of(0, 92, 255)
await db.transaction().execute(async tx => {
  await tx
    .insertInto('pets')
    .values([{ id: 1 }, { id: 2, age: null }])
    .execute()
  await tx
    .updateTable('pets')
    .set(eb => ({ age: eb('age', '+', 2), photo }))
    .where('id', 'in', [1, 3])
    .execute()
})
assert.deepEqual(await db.selectFrom('pets').selectAll().orderBy('age', 'desc').execute(), [
  { id: 2, age: null, photo: null },
  { id: 1, age: 3, photo },
])
console.log('ok queries')

const tables = await db.introspection.getTables()
const { columns } = tables.find(({ name }) => name === 'pets')
assert.deepEqual(
  columns.map(each => [each.name, each.dataType, each.isNullable, each.hasDefaultValue]),
  [
    ['id', 'int4', false, false],
    ['age', 'int4', true, true],
    ['photo', 'bytea', true, false],
  ],
)
assert.ok((await db.introspection.getSchemas()).some(({ name }) => name === 'public'))
console.log('ok introspection')
await db.destroy()
