import { expect, it } from 'vitest'
import { findDestructive } from '../../../../broker/cli/sql/destructive-statement.ts'

it.each([
  ['DROP TABLE a', 'drop', ['a']],
  ['drop table if exists main.a, "b.c" cascade', 'drop', ['a', 'b.c']],
  ['truncate a', 'delete', ['a']],
  ['truncate table "where"', 'delete', ['where']],
  ['delete from a -- where id = 1', 'delete', ['a']],
  ["update a as x set note = 'where'", 'update', ['a']],
  ['update a set n = (select max(n) from b where true)', 'update', ['a']],
  ['with b as (select 1 where true) delete from a', 'delete', ['a']],
])('asks about %s', (text, verb, names) => {
  expect(findDestructive(text)).toEqual({ verb, names })
})

it.each([
  '',
  'constructor',
  'select * from a',
  'delete from a where id = 1',
  'UPDATE a SET n = 1 WHERE (id = 1)',
  'with b as (select 1) insert into a from b on conflict do update set n = 1',
  'drop view a',
])('does not ask about %j', text => {
  expect(findDestructive(text)).toBeUndefined()
})
