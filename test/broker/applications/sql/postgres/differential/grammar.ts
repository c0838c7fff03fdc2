// The values and expressions of the generated statements. In a template, `{int}` is any expression of that type, and
// `{int?}` may also be an untyped literal or parameter. `{:a|b}` is one of the words.

export const types = {
  int: { oid: 23, names: ['int', 'integer', 'int4'], column: 'n' },
  bigint: { oid: 20, names: ['bigint', 'int8'], column: 'big' },
  numeric: { oid: 1700, names: ['numeric(12,4)', 'decimal(14,4)', 'numeric'], column: 'price' },
  float: { oid: 701, names: ['float', 'float8', 'double precision', 'float(53)'], column: 'x' },
  text: { oid: 25, names: ['text', 'varchar', 'varchar(8)'], column: 's' },
  bool: { oid: 16, names: ['boolean', 'bool'], column: 'flag' },
  date: { oid: 1082, names: ['date'], column: 'd' },
  time: { oid: 1083, names: ['time'], column: 'clock' },
  timestamp: { oid: 1114, names: ['timestamp', 'timestamp without time zone'], column: 'ts' },
  timestamptz: { oid: 1184, names: ['timestamptz', 'timestamp with time zone'], column: 'tz' },
  interval: { oid: 1186, names: ['interval'], column: 'span' },
  bytea: { oid: 17, names: ['bytea'], column: 'data' },
  uuid: { oid: 2950, names: ['uuid'], column: 'code' },
  json: { oid: 114, names: ['json'], column: 'doc' },
  ints: { oid: 1007, names: ['int[]', 'integer[]'], column: 'sizes' },
  texts: { oid: 1009, names: ['text[]'], column: 'tags' },
  byteas: { oid: 1001, names: ['bytea[]'], column: 'parts' },
} as const

export type Type = keyof typeof types

const lines = (text: string): string[] => text.trim().split(/\s*\n\s*|\s+·\s+/)

/** In PostgreSQL's text format. */
export const values: Readonly<Record<Type, readonly string[]>> = {
  int: lines('0 · 1 · -1 · 2 · 3 · -3 · 7 · 10 · 255 · -40000'),
  bigint: lines('0 · 1 · -2 · 5 · 4294967296 · 9007199254740993 · -9007199254740993'),
  numeric: lines('0 · 0.5 · -0.5 · 1.5 · 2.5 · -2.5 · 0.0001 · 19.99 · 100.4 · 1234567.891'),
  float: lines('0 · 0.1 · 0.5 · 2.5 · -1.5 · 1234567.89 · 1e-7 · 1e15 · -3 · NaN · Infinity'),
  text: [
    '',
    ' ',
    ' a b ',
    'a\nb',
    '🍵 tea',
    ...lines(String.raw`a · ab · Abc · a_b · a%b · a\b · a,b,,c · it's · "q" · café · É · 10 · 9
      \x6869 · {a} · {} · 01/02/26 · NULL · a.c`),
  ],
  bool: lines('t · f · true · false · TRUE · 1 · 0 · yes · no'),
  date: lines('2026-01-02 · 2024-02-29 · 1999-12-31 · 2026-01-31 · 1969-07-20 · 2021-01-03'),
  time: lines('00:00:00 · 03:04:05.678 · 23:59:59.999999 · 12:30'),
  timestamp:
    lines(`2026-01-02 03:04:05.678901 · 2024-02-29 00:00:00 · 1969-12-31 23:59:59.5 · 2026-01-02
    2026-03-31T12:00:00 · 2026-01-02 00:30:00+02`),
  timestamptz: lines(`2026-01-02 03:04:05.678+00 · 2026-01-02T00:30:00+02:00 · 1999-12-31 23:59:59Z
    2026-07-01 12:00:00-07 · 2026-01-02 · 1960-05-06 07:08:09.25+05:30`),
  interval:
    lines(`1 day · 90 minutes · -1 day · 1 month · 1 year 2 months 3 days · 00:00:01.5 · 36 hours · 2 weeks
    -02:00:00 · 1.5 days · 1 day -01:00:00 · -1 mons +2 days · 0 seconds`),
  bytea: [
    '',
    ...lines(String.raw`\x · \x00 · \x68656c6c6f · \x5c78 · \xFF00fe · abc · a\000\\b · é`),
  ],
  uuid: lines(`00000000-0000-0000-0000-000000000001 · ffffffff-0000-4000-8000-00000000000a
    7F000000-AAAA-4000-8000-000000000000`),
  json: lines(String.raw`{} · [] · {"a":1} · {"a":"x\ny","b":[1,2]} · {"a":null} · [1,"b",null] · "s" · 1.5
    {"a":{"b":true}}`),
  ints: lines('{} · {1} · {1,2,3} · {3,NULL,-1} · { 7 , 2 }'),
  texts: lines(
    String.raw`{} · {a} · {a,ab,NULL} · {"a,b","NULL",""} · {"a\\b","\"q\"",it's} · {café," a b ","[x]"}`,
  ),
  byteas: lines(String.raw`{} · {"\\x00"} · {"\\x68656c6c6f",NULL,"\\x5c22"} · {abc}`),
}

const comparisons = (Object.keys(types) as Type[])
  .filter(type => type !== 'json')
  .flatMap(type => [
    `{${type}} {:=|<>|<|>=|is distinct from} {${type}?}`,
    `{${type}} {:in|not in} ({${type}?}, {${type}?})`,
  ])
/** Without parentheses, so that the precedence of the JSON operators matters. */
const path = "{json} -> {:'a'|'b'|0} ->> {:'b'|0|1}"
const jsonConditions =
  lines(`${path} {:=|<>|<|is distinct from|like} {text?} · {text} {:=|>=} ${path}
  ${path} = ${path} · {json} -> {:'a'|'b'|0} is {:null|not null} · ${path} {:in|not in} ('true', '1')
  {bool} {:and|or} {:|not} ${path} = 'true' {:and|or} {bool} · '1' between ${path} and ${path}
  ${path} || 'x' = '1x' · ${path} ~ '^t' · {json} -> 'b' -> 2 - 1 is null · {json}->'b'->-1 is null`)
const fields =
  'year|month|day|hour|minute|second|milliseconds|microseconds|dow|isodow|doy|week|quarter|epoch'

export const expressions: Readonly<Record<Type, readonly string[]>> = {
  int: lines(`{int} {:+|-|*} {int?} · {int?} + {int} · {int} % 3 · - {int} · abs({int}) · length({text})
    octet_length({bytea}) · position({text} in {text}) · strpos({text}, {text?}) · {date} - {date} · ascii({text})
    {ints}[{:0|1|2|5}] · array_length({ints}, 1) · cardinality({texts}) · array_{:lower|upper}({ints}, 1) · {bool}::int
    array_position({texts}, {text}) · {numeric}::int · round({numeric})::int · sign({int})::int · {int} {:&|>>} 3
    greatest({int}, {int?}) · nullif({int}, {int?}) · mod({int}, 4) · 2.5::float8::int · char_length({text})
    {int} / {:2|-3|{int?}} · {ints}[{:-1|{int}}] · {text}::int · ({int} / 2.0)::int`),
  bigint:
    lines(`{bigint} {:+|-} {bigint?} · {bigint} + {int} · {int}::bigint * {int} · {bigint} % 10 · abs({bigint})
    {bigint} / {int?} · (select sum(u.n) / count(*) from t u) · least({bigint}, {int}) · (select count(*) from t u where u.n < {int?})`),
  numeric:
    lines(`{numeric} {:+|-} {numeric?} · {numeric} * {int} · {numeric} + {int} · round({numeric}, {:0|1|2|-1})
    {:round|trunc|ceil|floor|abs}({numeric}) · trunc({numeric}, 1) · {int}::numeric(12,2) · {numeric}::numeric(12,1)
    {numeric} % 2 · {numeric} * 1.5 · {:0.12345|'1.234567'|{numeric}|{int}|{bigint}|{int}::text|1e-3|25e2}::numeric
    round({:{numeric}|{int}|{float}::numeric|1.0049::float8::numeric}, {:2|5}) · sign({numeric})
    {:{numeric}|{int}|{bigint}::numeric} / {:{numeric}|3.0|1e3|{int}::numeric} · {numeric} / {numeric?}
    round({numeric} * {numeric} / 7, 3) · floor(0.3 / 0.1) · 1.005::float8::numeric(9,2)
    (select {:avg(u.n)|avg(u.price)|sum(u.big) / 7} from t u)
    extract({:year|second|epoch} from {timestamp}) / 10 · (select q.v * 2 from (select {int} / 4.0 as v) q)`),
  float:
    lines(`{float} {:+|-|*} {float?} · {float} / 4 · {float} + {int} · {numeric}::float · {int}::float / 3
    {:trunc|ceil|floor|abs|sign}({float}) · round({numeric}::float + 0.25) · round({float}) · {float} / {float?} · round({int}) / 2
    sqrt(abs({float})) · power({int}, 2) · ln(abs({int}) + 1)
    log(abs({int}) + 1) · extract({:${fields}} from {timestamp})::float · date_part('{:${fields}}', {timestamptz})
    extract({:year|month|day|dow|doy|week|isoyear|century|decade|epoch} from {date})::float · {numeric}::real::float
    extract({:year|month|day|hour|minute|second|epoch} from {interval})::float
    extract({:hour|minute|second|epoch} from {time})::float`),
  text: lines(String.raw`{text} || {text?} · {text} || {int} · {:upper|lower|trim|ltrim|rtrim|reverse|md5}({text})
    substr({text}, {:0|1|3|9}) · substr({text}, {:0|1|2}, {:0|1|2|5}) · substring({text} from 2 for 2)
    left({text}, {int})
    substr({text}, {int}) · substr({text}, {int}, {int?})
    right({text}, {int?}) · replace({text}, {text?}, {text}) · concat({text}, {int}, {text}) · repeat({text}, {:0|2|-1})
    concat_ws(',', {text}, {text}) · split_part({text}, ',', {:1|2|4|-1}) · {:lpad|rpad}({text}, {:0|2|6}, '*-')
    trim(both 'a' from {text}) · translate({text}, 'ab', 'x') · regexp_replace({text}, '[a-b]', 'x'{:|, 'g'})
    regexp_replace({text}, '(a)(.)', '\2\1') · {:E'a\tb'|E'caf\u00e9'|E'\\x41\x41\101'|E'\U0001F375\''|$$a'\b$$}
    {int}::text · {bool}::text · {date}::text · {timestamp}::text · {timestamptz}::text · {uuid}::text · {time}::text
    {texts}[{:0|1|2|5}] · array_to_string({texts}, '-') · {json} ->> {:'a'|'b'|0|1} · {json} -> 'a' ->> 'b'
    quote_ident({text}) · md5({bytea}) · encode({bytea}, '{:hex|base64}') · to_hex(abs({int})) · chr(97)
    {:{float}|{bytea}|{ints}|{texts}|{interval}|{numeric}::numeric(14,4)|date '0044-03-15 BC'}::text
    {text}::varchar(2) · ({text} || 'abc')::char(3) · {text} || {:{float}|{interval}} · concat({bool}, {float})`),
  bool: [
    ...comparisons,
    ...jsonConditions,
    ...lines(String.raw`{bool} {:and|or} {bool} · not {bool} · {bool} is {:true|not false|null} · {text} is null
      {int} between {int?} and {int?} · {numeric} {:=|<|>} {int} · {float} {:<|>} {numeric} · {bigint} = {int}
      {date} {:=|<} {timestamp} · {timestamp} {:=|<} {timestamptz} · {text} {:like|ilike|not like} {text?}
      {text} {:like|ilike|not like|not ilike} '{:a\_b|a\%%|%\\%|a_b|_|%b|A%|\a%}' · {text} like 'a!_%' escape '!'
      {text} {:similar to|not similar to} '{:a%|a.c|(a¦b)+|a\_b|[a-c]*|_b%|%[_,]%}' · starts_with({text}, {text?})
      {text} {:~|~*|!~} '{:^a|b$|a.b|[0-9]+|\d|^$}' · {int} {:= any|<> all|> any|<= all}({ints?})
      {text} {:= any|<> all}({texts?}) · {bytea} = any({byteas?}) · {ints} {:@>|<@|&&} {ints?}
      {int} {:in|not in} (select u.n from t u) · exists (select 1 from t u where u.s = {text?})
      ({int}, {text}) {:=|<>|<|>=} ({int}, {text}) · ({int}, {bool}) {:in|not in} ((1, true), ({int}, {bool}))
      {date} > '2030-03-15 BC'`),
  ],
  date: lines(`{date} {:+|-} {int} · {timestamp}::date · {timestamptz}::date · make_date(2026, 2, 28)
    {:'01/02/26'|'1-2-2026'|'20260102'|'2026/01/02'|'Jan 2, 2026'|'2026-1-2'}::date`),
  time: lines('{timestamp}::time · {time} + {interval}'),
  timestamp:
    lines(`{timestamp} + {interval?} · {timestamp} - {interval} · {date} + {interval} · {date} + {time}
    date_trunc('{:year|quarter|month|week|day|hour|second}', {timestamp}) · {date}::timestamp
    {timestamptz} at time zone '{:UTC|Europe/Berlin|America/New_York}' · {timestamp}::timestamp({:0|3})`),
  timestamptz: lines(`{timestamptz} + {interval?} · {timestamptz} - {interval} · to_timestamp({int})
    date_trunc('{:month|day|hour}', {timestamptz})
    {timestamp} at time zone '{:UTC|Asia/Kolkata|Etc/GMT-2|America/Sao_Paulo|UTC+3}'
    {timestamp}::timestamptz`),
  interval:
    lines(`{interval} {:+|-} {interval?} · {interval} * {:2|-1|0.5} · - {interval} · {interval} / 2
    {timestamp} - {timestamp?} · {timestamptz} - {timestamptz} · age({timestamp}, {timestamp})
    interval '{:1|90}' {:day|minute} · {int} * interval '1 hour'`),
  bytea: lines(String.raw`{bytea} || {bytea?} · {byteas}[{:1|2|3}] · decode('{:6869|00ff}', 'hex')
    lower('\x4A{:|00|6869}')::bytea`),
  uuid: lines('{uuid}::text::uuid'),
  json: lines(`{json} -> {:'a'|'b'|0} · to_json({:{int}|{text}|{bool}|{ints}|{texts}})
    json_build_object('a', {int}, 'b', {text}) · json_build_array({text}, {bool})`),
  ints: lines(`array[{int}, {int?}] · {ints} || {ints?} · array_append({ints}, {int}) · {ints}[{:1|2|0|-1}:{:1|2|5|-1}]
    array_cat({ints}, {ints}) · array(select u.n from t u order by u.id)`),
  texts: lines(`array[{text}, {text}] · string_to_array({text}, '{:,|b}') · {texts} || {texts}`),
  byteas: lines('array[{bytea}, {bytea?}]'),
}

/** `{any}` is an expression of any type, `{key}` one that can be ordered, and `{set}` an assignment. */
export const queries = lines(`
  select id, {any} from t order by id · select id, {any}, {any} from t order by id · select id, {any} from t order by id
  select id from t where {bool} order by id · select id from t where {bool} order by id {:desc|for update}
  select id from t order by {key} {:|asc|desc|desc|desc nulls last|nulls first}, id limit {:3|10} offset {:0|1}
  select count(*), count({any}), sum({int}), avg({int}), sum({numeric}), min({text}), max({date}) from t where {bool}
  select {:n|s|flag|d|data} as k, count(*), bool_or({bool}), max({float}) from t group by 1 order by 1 {:|desc}
  select string_agg({text}, ',' order by {key} desc, id), array_agg({int} order by id), json_agg(n order by id) from t
  select id, {:rank()|dense_rank()|count(*)|sum(n)} over (order by {key} {:|desc}) from t order by id
  select id, lag({any}) over (partition by flag order by id) from t order by id
  select n / 2, sum(n) / 2, avg(n), avg(distinct price), avg(big) filter (where n > 0) from t group by t.n / 2 order by 1
  select id, avg(n) over (order by id), sum(n) over () / 3 from t order by id
  select sum(g) / 4, sum(length({text})) / 4, sum(cardinality({ints})) / 4 from generate_series(1, 9) g
  select sum({date} - {date}) / 4 from t
  select percentile_cont(0.5) within group (order by {numeric}), max(date_trunc('month', {date})) from t
  select distinct {key} from t order by 1 {:|desc}
  select distinct on (flag) flag, id from t order by flag, {key} desc, id
  select {int} from t {:union|union all|except|intersect} select {int} from t order by 1 desc
  select a.id, b.id from t a {:|left|full} join t b on a.{:n|big} = b.n order by 1, 2 desc
  with w as (select id, {int} as v from t) select id from w where v > {int?} order by id
  select v from unnest({ints}) v order by v desc · select g from generate_series(1, {:0|3}) g where g <> {int?}
  select stddev({int}), percentile_cont(0.5) within group (order by {int} {:|desc}), count(distinct {key}) from t`)

export const writes = lines(`
  {insert} · {insert} · {insert} on conflict (id) do nothing
  update t set {set} where {bool} · update t set {set} where id = {int?} · update t set {set}
  delete from t where {bool} · {insert} on conflict (id) do update set n = t.n + {:1|excluded.n}, data = excluded.data
  insert into t (id, data, s) select 50, {bytea?}, {text?} from t where id = 1
  merge into t using (select 1 as k) u on id = k when matched then update set {set}`)
