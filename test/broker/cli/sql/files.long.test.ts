// Reads files as spreadsheets save them, with one engine.
//
// Areas: broker/applications/sql

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { EngineProcess } from '../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../broker/applications/sql/session/session.ts'
import type { CsvOptions } from '../../../../broker/cli/sql/files/csv-survey.ts'
import { FileEngine } from '../../../../broker/cli/sql/files/file-engine.ts'
import { csvFormat, jsonFormat } from '../../../../broker/cli/sql/result-formats.ts'
import { startBroker } from '../../../../broker/index.ts'
import {
  openSql,
  resultsOf,
  type TestSql,
} from '../../../support/broker/applications/sql/harness.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const engine = new EngineProcess({ isConfined: false, threads: 1 })
let broker: Awaited<ReturnType<typeof startBroker>>
let sql: TestSql
beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  sql = await openSql(broker.url)
})
afterAll(async () => {
  engine.close()
  await sql.close()
  await broker.close()
})

/** Runs `text` with FILE replaced by a file of this name and content. */
async function run(name: string, content: string | Buffer, text = 'from FILE', o: CsvOptions = {}) {
  const path = join(temporaryDirectory(), name)
  writeFileSync(path, content)
  const warnings: string[] = []
  const files = new FileEngine(engine, { ...o, warn: warning => warnings.push(warning) })
  const session = new SqlSession(sql.request, files)
  try {
    const results = await resultsOf(session, text.replaceAll('FILE', `'${path}'`))
    return { ...results.at(-1), warnings }
  } finally {
    await files.reset()
  }
}

const plain = 'zip,name,price,day\n01234,"Zoë €\nB",1234.5,2026-01-02\n99999,,-0.25,2026-03-25\n'
const german =
  'zip;name;price;day;;\r\n01234;"Zoë €\nB";1.234,5;02.01.2026;;\r\n;;;;;\r\n99999;;-0,25;25.03.2026;;\r\n;;;;;\r\n'
const american =
  'zip\tname\tprice\tday\r\n01234\t"Zoë €\nB"\t"1,234.5"\t1/2/2026\r\n99999\t\t-0.25\t3/25/2026'
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le')

describe('CSV', () => {
  it.each([
    ['plain.csv', plain],
    ['bom.CSV', `\ufeff${plain}`],
    ['german.csv', german],
    ['sep.csv', `sep=;\r\n${german}`],
    ['windows-1252.csv', Buffer.from(german.replace('€', '\x80'), 'latin1')],
    ['utf-16le.txt', utf16(american)],
    ['utf-16be.tsv', utf16(american).swap16()],
    ['padded.csv', plain.replaceAll(',', ', ')],
    ['plain.csv.gz', gzipSync(plain)],
  ])('reads %s', async (name, content) => {
    const { columns, rows, warnings } = await run(name, content)
    expect(columns?.map(each => `${each.name} ${each.type}`).join()).toBe(
      'zip VARCHAR,name VARCHAR,price DECIMAL(18,2),day DATE',
    )
    expect(rows).toEqual([
      ['01234', 'Zoë €\nB', '1234.50', '2026-01-02'],
      ['99999', null, '-0.25', '2026-03-25'],
    ])
    expect(warnings).toHaveLength(name.includes('1252') ? 1 : 0)
  })

  it.each([
    ['price\n1,5\n2\n', {}, ['1.5']],
    ['a;b\n1,234;2,5\n', {}, ['1.234', '2.5']],
    ['a,b\n1.234,""\n', {}, ['1.234', '']],
    ['a;b\n1.234;x\n', { decimalSeparator: 'comma' }, ['1234', 'x']],
    ['a,b\n01/02/2026,25/02/2026\n', {}, ['2026-02-01', '2026-02-25']],
    ['a\n1/2/2026 12:05 AM\n', { dateOrder: 'mdy' }, ['2026-01-02T00:05:00']],
    [',2025\n12345678901234567890123,1\n', {}, ['12345678901234567890123', '1']],
    [`a,b\n1,2\n${'1,2\n'.repeat(30_000)}1.7,x\n`, {}, ['1.0', '2']],
    ['a,b\n', {}, undefined],
  ] as const)('reads the first row of case %#', async (content, options, row) => {
    expect((await run('f.csv', content, undefined, options)).rows?.[0]).toEqual(row)
  })

  it.each([
    ['a\n01/02/2026\n', /line 2 .* could be 2026-02-01 or 2026-01-02/, '--date-order'],
    ['a;b\n1,234;x\n', /could be 1234 or 1.234/, '--decimal-separator'],
    ['a\n01/13/26\n', /two-digit year/, 'YYYY-MM-DD'],
    ['id\n7\n1.23456789012346E+018\n', /line 3 .* last digits/, 'as text'],
    ['a,b\n"x\ny",1\nz,1,5\n', /line 4 .* has 3 fields/, 'quote'],
    ['a,b\n1,2\n3', /line 3 .* has 1 field/, 'footer'],
    ['Report;;\n\na;b;c\n', /line 3 .* has 3 fields/, 'title'],
    ['x,1\ny,2\n', /values instead of column names/, 'add a header'],
    ['a,b\nx,1\na,b\ny,2\n', /line 3 .* repeats the header/, '--skip-lines 3'],
    ['a,A\n1,2\n', /two columns named/, 'header'],
    ['a,b\n1,"x\n2,y\n', /line 2 .* quote/, 'double each quote'],
    [Buffer.from('a\n\xcf\xf0\xe8\xe2\xe5\xf2\n', 'latin1'), /unknown encoding/, 'iconv'],
    [Buffer.from('a\n1\n', 'utf16le'), /without a byte order mark/, 'iconv'],
  ])('rejects %j with the remedy', async (content, message, hint) => {
    await expect(run('f.csv', content)).rejects.toMatchObject({
      message: expect.stringMatching(message),
      hint: expect.stringContaining(hint),
    })
  })
})

it.each([
  ['k,n\na,1.5\nb,2\nTotal,3.5\n', /line 4 .* totals row/],
  ['k,n\na,1.5\nb,2\n,3.5\n', /line 4 .* totals row/],
  ['Ann,Rome\nBob,Oslo\nCy,Rome\n', /header, but "Rome" looks like a value/],
  ['Ann,a.b@x.org\nBob,b@y.org\n', /header, but "a.b@x.org"/],
  ['A-1,tea\nB-22,rice\n', /header, but "A-1"/],
  ['ann,Oslo\nbob,Rome\n', /header, but "ann,Oslo" may be a row/],
  ['ann,2019\nbob,2020\n', /header, but "/],
  ['k,n\na,9\nb,n/a\n', /line 3 .* so that column is text; .* --null 'n\/a'/],
  ['id,k\n1,a\n2,b\n3,\n', /^$/],
  ['name,line1\nTotal,1 Main St\n', /^$/],
])('warns if the first or last line of %j is suspect', async (content, warning) => {
  expect((await run('f.csv', content)).warnings.join()).toMatch(warning)
})

describe('a column with an odd cell', () => {
  const csvOf = (cells: readonly string[]) =>
    `k;n\n${cells.map((cell, i) => `k${i};${cell}`).join('\n')}\n`
  const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}.5`)
  let tables = 0
  const store = (cells: readonly string[], list = '*') =>
    run('f.csv', csvOf(cells), `create table odd_${tables++} as select ${list} from FILE`)

  it.each([
    [['12.5', 'about 3', '7'], 3],
    [['１２', '2', '7'], 2],
    [['1', '1', '1', '2026-01-31'], 5],
    [['2026-01-31', '2026-02-30', '2026-03-01'], 3],
    [['true', 'false', 'maybe'], 4],
    [['NaN', 'n/a', '7'], 2],
    [[...numbers(50), '3 kg', ...numbers(50), '4 kg'], 52],
  ])('is not stored as text unless the statement casts it: %j', async (cells, line) => {
    await expect(store(cells)).rejects.toMatchObject({
      message: expect.stringMatching(new RegExp(`^line ${line} .* in column "n"`)),
      hint: expect.stringContaining('"n"::text'),
    })
    await store(cells, 'k, n::text as n')
    await store(cells, 'k')
  })

  it.each([
    [['tea', 'rice', '7']],
    [['12', '12b', '7', '3a', '9']],
    [['10115', '01067', '20095']],
    [['38', 'XL']],
  ])('is not found in ordinary text: %j', async cells => {
    expect((await store(cells)).warnings).toEqual([])
  })
})

it("reports a failed cast without the copy's line number", async () => {
  await expect(run('f.csv', 'a\nx\n', 'select a::int from FILE')).rejects.toThrow(
    /^[^\n]*"x"[^\n]*$/,
  )
})

it.each([
  ['select f.a from FILE, FILE g join FILE h using (a)', '1'],
  ['select x from (from FILE) t(x) where x in (from FILE)', '1'],
  ['with "w.csv" as (select 2) from "w.csv"', '2'],
  ["select trim('x' from 'x.csv'), 'a.csv' is distinct from 'b.csv'", '.csv'],
  ['describe FILE', 'a'],
  ['pivot FILE on a using sum(a)', '1'],
])('finds the files of %s', async (text, first) => {
  for (const [name, content] of [
    ['f.csv', 'sep=;\na\n1\n'],
    ['f.json', '\ufeff{"a":1}'],
  ] as const)
    expect((await run(name, content, text)).rows?.[0]?.[0]).toBe(first)
})

describe('JSON', () => {
  const records = [
    '{"id":123456789012345678901234,"zip":"01234","day":"01-02-03","note":"\\"12345678901234567890"}',
    '{"id":1,"zip":99999}',
  ]

  it.each([
    ['bom.json', `\ufeff[${records.join()}]`],
    ['utf-16.ndjson', utf16(records.join('\r\n'))],
  ])('keeps the values of %s', async (name, content) => {
    expect((await run(name, content)).rows).toEqual([
      ['123456789012345678901234', '01234', '01-02-03', '"12345678901234567890'],
      ['1', '99999', null, null],
    ])
  })

  it('keeps a large integer in a field with fractions', async () => {
    const { rows } = await run('mixed.ndjson', '{"n":9007199254740993}\n{"n":0.5}')
    expect(rows).toEqual([['9007199254740993'], ['0.5']])
  })

  it('keeps strings that look like UUIDs or times', async () => {
    const id = '550E8400E29B41D4A716446655440000'
    const { rows } = await run(
      'f.json',
      JSON.stringify({ id, at: '10:30', o: { TIME: ['01:02'] } }),
    )
    expect(rows).toEqual([[id, '10:30', '{"TIME":["01:02"]}']])
  })

  it('reads fields that differ only in case, and values that are no objects', async () => {
    expect((await run('f.json', '{"a_1":1,"A_1":2}\n{"a_1":"x"}')).rows).toEqual([
      ['1', '2'],
      ['x', null],
    ])
    expect((await run('f.json', '[1,"x"]')).rows).toEqual([['1'], ['x']])
  })

  it("names the user's file in an error", async () => {
    await expect(run('bad.json', '{"a":1}\n{"a":')).rejects.toMatchObject({
      message: expect.stringMatching(/^line 2 of .*bad\.json has \{"a":,/),
    })
  })
})

describe('a file for typed columns', () => {
  let tables = 0
  const insert = (name: string, content: string, options: CsvOptions = {}) => {
    const create = `create table typed${++tables} (k text, n decimal(9,2), d date)`
    return run(
      name,
      content,
      `${create}; insert into typed${tables} by name from FILE returning n, d`,
      options,
    )
  }

  it.each([
    ['f.csv', 'n,d\n(2.5),2 Jan 2026\n', {}],
    ['f.csv', 'n,d\n2.5-,"January 2, 2026"\n', {}],
    ['f.csv', 'n;d\n-2,50 €;02-Jan-2026\n', {}],
    ['f.csv', 'n,d\n$-２．５,2026-01-02\n', {}],
    ['f.csv', '```csv\nn,d\n-2.5,2026-01-02\n```\n', {}],
    ['f.csv', '-2,5;2.1.2026\n', { columns: ['n', 'd'] }],
    ['f.csv', '-2.5,2026-01-02\n', { columns: ['n', 'd'] }],
    [
      'f.csv',
      'For Jan, 2026, draft\nn,d\n€,\n-2.5,2026-01-02\nend',
      {
        skipLines: [
          [1, 1],
          [3, 3],
          [5, 9],
        ],
      },
    ],
    ['f.json', '// note\n[{"n":"-2,50","d":"02.01.2026"},]', {}],
    ['f.ndjson', '```\n{"n":-2.5,"d":"1/2/2026"}\n```', { dateOrder: 'mdy' }],
  ] as const)('reads %s with %j', async (name, content, options) => {
    expect(await insert(name, content, options)).toMatchObject({
      rows: [['-2.50', '2026-01-02']],
      warnings: [],
    })
  })

  it.each(['Report,,\n,,\nk,n,d\n', '# a\n# b\nk,n,d\n', '\nKeys,,Days\nk,n,d\n'])(
    'leaves out the title of %j with a warning',
    async head => {
      const { rows, warnings } = await insert('f.csv', `${head}a,1,2026-01-02\n`)
      expect(rows).toEqual([['1.00', '2026-01-02']])
      expect(warnings.join()).toMatch(/header of .* is in line 3.*--skip-lines 1-2/)
    },
  )

  it.each([
    ['f.csv', 'k;n\n"a\nb";1,5\nc;n/a\n', /^line 4 .* "n\/a" in column "n"/, "--null 'n/a'"],
    ['f.csv', 'n\n$1\n€2\n', /^line 3 .* "€2"/, '--skip-lines 3'],
    ['f.csv', 'k;n\na;1,5\nb;1,255\n', /^line 3 .* "1,255" .* would change/, 'round()'],
    ['f.csv', 'k,n\na,12345678901\n', /^line 2 .* "12345678901"/, 'correct the value'],
    ['f.csv', 'k,d\na,\nb,46024\n', /^line 3 .* "46024"/, "date '1899-12-30'"],
    ['f.csv', 'k,d\na,2026-01-02 08:00\n', /^line 2 .* would change/, '--skip-lines 2'],
    ['f.csv', 'n,k\nq,"a\n1,b"\n', /^line 2 .* "q"/, '--skip-lines 2-3'],
    ['f.csv', "k,n\na,don't\n", /^line 2 /, `--null 'don'\\''t'`],
    ['f.json', '[\n{\n"n":"x"\n}]', /^line 2 .* "x"/, '--skip-lines 2-4'],
    ['f.csv', 'ann,n/a\nbob,3\n', /^line 1 .* values instead of column names/, '--columns'],
    ['f.csv', 'k,x\na,1\n', /^line 1 .* column "x"/, 'EXCLUDE ("x")'],
    ['f.json', '[\n{"n":1},\n{"n":NaN}]', /^line 3 .* "NaN"/, "--null 'NaN'"],
    ['f.ndjson', '{"n":1}\n{"x":1}', /^line 2 .* column "x"/, 'EXCLUDE ("x")'],
    ['f.ndjson', '{}\n{"d":"01/02/2026"}', /^line 2 .* could be/, '--date-order'],
    ['f.ndjson', '{"n":1}\n{"n":1', /^line 2 .* not JSON/, '--skip-lines 2'],
  ])('names the line, value and remedy of %s with %j', async (name, content, message, hint) => {
    await expect(insert(name, content)).rejects.toMatchObject({
      message: expect.stringMatching(message),
      hint: expect.stringContaining(hint),
    })
  })

  it.each([
    ['f.csv', 'k;n\na;1,5\nb; n/a\n'],
    ['f.ndjson', '{"n":1.5}\n{"n":"n/a"}'],
  ])('reads the chosen values of %s as null', async (name, content) => {
    expect((await insert(name, content, { null: ['n/a'] })).rows).toEqual([
      ['1.50', null],
      [null, null],
    ])
  })
})

describe('writes', () => {
  it('creates a table from a file, and joins it with the file by name', async () => {
    const text = 'select p.zip, t.price from t join FILE using (day) order by 1'
    await run('p.csv', german, 'create table t as from FILE')
    expect((await run('p.csv', plain, text)).rows).toEqual([
      ['01234', '1234.50'],
      ['99999', '-0.25'],
    ])
  })

  it('reads only the rows that a statement with a file needs', async () => {
    const create = 'create table kv (k int primary key); insert into kv from range(9)'
    const text = `${create}; commit; select k, name from kv, FILE where k = 3 and zip = '99999'`
    expect(await run('p.csv', plain, text)).toMatchObject({ rows: [['3', null]], recordsRead: 1 })
  })

  it('checks a whole file against the columns that it is inserted into', async () => {
    await run('f.csv', '', 'create table "a.b" (k text, v text); create table c (k text, n int)')
    const insert = (content: string, clause = '') =>
      run('f.csv', content, `insert into "a.b" ${clause} select * from FILE returning *`)
    await expect(insert('v,k\nx,y\n')).rejects.toThrow(/"v" .* written to column "k"/)
    await expect(insert('x,1\ny,2\n')).rejects.toThrow(/values instead of column names/)
    expect((await insert('Ann,Rome\nBob,Oslo\n')).warnings.join()).toMatch(/no column of a\.b/)
    for (const clause of ['by name', '(v, "K")'])
      expect(await insert('v;k\n1.10;10.11.12\n1,234;\n', clause)).toMatchObject({
        rows: [
          ['10.11.12', '1.10'],
          [null, '1,234'],
        ],
        warnings: [],
      })
    const totals = 'k,n\na,1\nb,2\nTotal,3\n'
    for (const text of ['insert into c from FILE', 'create table d as from FILE'])
      await expect(run('f.csv', totals, text)).rejects.toThrow(/totals row/)
    const filtered = "insert into c from FILE where k <> 'Total' returning n"
    expect((await run('f.csv', totals, filtered)).rows).toEqual([['1'], ['2']])
  })

  it('imports what it has exported', async () => {
    const definition =
      '(t text, v text, f double, d decimal(20,4), ts timestamptz, j json, l int[])'
    const values = `('=1', '1.10', '-Infinity', 1.5, now(), '{"a":1}', [1]),
      ('007', '1.2', 0.1, 0, null, '{"b":2}', []), ('\t- a; @b', '', 1e300, null, null, '"5"', null),
      ($$'q$$, ' 3', null, null, null, null, null), (null, null, null, null, null, null, null)`
    const fill = `create table e ${definition}; insert into e values ${values}; from e order by t`
    const { columns = [], rows = [] } = await run('f.csv', '', fill)
    for (const [name, format] of [
      ['csv', csvFormat(columns, { isRaw: false, isFile: true })],
      ['ndjson', jsonFormat(columns)],
    ] as const) {
      const text = `create table ${name} ${definition}; insert into ${name} from FILE; from ${name} order by t`
      expect((await run(`e.${name}`, format.format(rows, true), text)).rows).toEqual(rows)
    }
    const blobs = 'create table b (b blob); insert into b from FILE returning b'
    expect((await run('b.csv', '\ufeff"b"\r\n"AP8="\r\n\r\n', blobs)).rows).toEqual([
      ['AP8='],
      [null],
    ])
  })

  it.each([
    ['f.csv', 'k,n\na,1\nb,\n', /^line 3 .* NOT NULL/],
    ['f.csv', 'k,n\na,1\nb,2\na,3\n', /^line 4 .* duplicate key/i],
    ['f.ndjson', '{"k":"a","n":1}\n{"k":"b"}', /^line 2 .* NOT NULL/],
    ['f.ndjson', '{"k":"a","n":1}\n{"k":"b","n":1,"s":{"c":"n/a"}}', /^line 2 .* column "s"/],
  ])(
    'names the line of %s with %j that a constraint or a struct rejects',
    async (name, content, message) => {
      const create = 'create table checked (k text primary key, n int not null, s struct(c int))'
      await expect(
        run(name, content, `${create}; insert into checked by name from FILE`),
      ).rejects.toThrow(message)
    },
  )

  it('makes no null of a skipped line in an export', async () => {
    const { rows } = await run('f.csv', '\ufeff"a"\r\n1\r\n2\r\n\r\n', undefined, {
      skipLines: [[2, 2]],
    })
    expect(rows).toEqual([['2'], [null]])
  })

  it('keeps the mixed values inside the objects of a JSON file', async () => {
    const text = 'create table mixed as from FILE; select _value from mixed order by 1'
    const { rows } = await run('f.ndjson', '{"a":{"x":"s"}}\n{"a":{"x":1}}', text)
    expect(rows).toEqual([['{"a":{"x":"s"}}'], ['{"a":{"x":1}}']])
  })

  it('adds no members to the objects of a JSON file', async () => {
    const lines = [
      '{"map":{"a":"1"},"items":[{"n":1,"s":"x"},{"n":2.50}]}',
      '{"map":{"b":"2"},"items":[{"s":"y","n":null}]}',
    ]
    const text = 'create table maps as from FILE; select _value, map, map.a, items[1].s from maps'
    expect((await run('f.ndjson', lines.join('\n'), text)).rows).toEqual([
      [lines[0], '{"a":"1"}', '1', 'x'],
      [lines[1], '{"b":"2"}', null, 'y'],
    ])
  })

  it('rejects a value that its column would change', async () => {
    await run('f.csv', '', 'create table s (k text primary key, n int, d date)')
    for (const [name, content, text] of [
      ['f.csv', 'k,n,d\na,1.7,\n', 'insert into s from FILE'],
      ['f.csv', 'n;k\n1,7;a\n', 'insert or replace into s by name select * from FILE'],
      ['f.csv', 'k,d\na,2026-01-02 08:00\n', 'insert into s (k, d) (from FILE) returning k'],
      ['f.json', '{"n":"1.7"}', "with f as (from FILE) insert into s (n, k) select n, 'a' from f"],
      [
        'f.json',
        '{"k":"a","d":"01/02/26"}',
        'insert into s by name from FILE on conflict do nothing',
      ],
      [
        'f.csv',
        'k,n,d\na,1.7,\n',
        'merge into s using FILE using (k) when not matched then insert *',
      ],
      ['f.csv', 'x\n1.7\n', "insert into s (k) values ('a'); update s set n = x from FILE"],
    ] as const)
      await expect(run(name, content, text), text).rejects.toThrow(/would change in column "[nd]"/)
    const text = 'insert into s (k, n) select k, round(n) from FILE; select k, n from s order by 1'
    expect((await run('f.csv', 'k,n\na,1.7\nb,3.0\n', text)).rows).toEqual([
      ['a', '2'],
      ['b', '3'],
    ])
  })
})
