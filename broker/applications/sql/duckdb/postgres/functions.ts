// PostgreSQL's functions that DuckDB lacks, or that describe the session.

import { sqlError } from '../../session/errors.ts'
import {
  argumentsOf,
  constant,
  functionCall,
  type Node,
  nodesOf,
  nullLiteral,
  replace,
  selectOf,
} from '../syntax/nodes.ts'
import { catalogFunctions } from './system-catalog.ts'
import {
  columnNamesOf,
  functionNameOf,
  substitute,
  type Translation,
  update,
} from './translation.ts'

/** `$1` and `$2` are the first arguments. `name/2` applies only to two of them. */
const templates: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'array_length/2': 'nullif(array_length($1, $2), 0)::int',
    array_lower: 'if(len($1) > 0 and $2 = 1, 1, null)',
    'array_to_string/2':
      "if($1 is not null and $2 is not null, coalesce(array_to_string($1, $2), ''), null)",
    array_upper: 'if(len($1) > 0 and $2 = 1, len($1)::int, null)',
    col_description: 'null::text',
    current_schemas: "if($1, ['pg_catalog', 'public'], ['public'])",
    has_database_privilege: 'true',
    parse_ident: `[if("@" ^@ '"', replace("@"[2:-2], '""', '"'), lower("@"))
      for "@" in regexp_extract_all($1, '"(?:[^"]|"")+"|[^."\\s]+')]`,
    // There are no advisory locks, and connection pools release them all.
    pg_advisory_unlock_all: "''",
    quote_ident: `if(regexp_full_match($1, '[a-z_][a-z0-9_]*') and $1 not in
      (select keyword_name from duckdb_keywords() where keyword_category in ('reserved', 'type_function')),
      $1, '"' || replace($1, '"', '""') || '"')`,
    shobj_description: 'null::text',
    'string_to_array/2':
      "case when $1 = '' then [] when $2 = '' then [$1] else string_split($1, coalesce($2, '')) end",
    to_hex: 'lower(to_hex($1))',
    // By their second argument. DuckDB's `decode(bytes, 'hex')` would take it for an error mode.
    'decode/base64': "from_base64(regexp_replace($1, '\\s', '', 'g'))",
    'decode/escape': "error('use the format hex or base64')",
    // `unhex` would pad an odd number of digits, and rejects the question mark.
    'decode/hex': "unhex(if(length($1) % 2 = 1, $1 || '?', $1))",
    'encode/base64': "regexp_replace(base64($1::blob), '(.{76})', '\\1' || chr(10), 'g')",
    'encode/hex': 'lower(hex($1::blob))',
  }),
)
const synonyms: ReadonlyMap<string, string> = new Map([
  ['json_build_array', 'json_array'],
  ['json_build_object', 'json_object'],
])
/** The functions that need no parentheses. */
const niladic = /^(current_(user|role|catalog|schema)|(session_)?user)$/
/** In PostgreSQL, the alias of such a function in `FROM` also names its column. */
const setFunctions = /^(generate_series|unnest)$/
const scalarFunctions = /^(string_to_array|current_schemas?|version)$/

export async function translateFunctions(translation: Translation): Promise<void> {
  const { tree } = translation
  const nodes = [...nodesOf(tree)]
  // A column wins over a function without parentheses.
  const aliases = nodes.flatMap(node => [
    node.alias ?? '',
    ...((node['column_name_alias'] ?? node['aliases'] ?? []) as string[]),
  ])
  const columns = translation.columns.map(({ name }) => name)
  const names = new Set([...aliases, ...columns].map(name => name.toLowerCase()))
  const references = nodes.map(node => columnNamesOf(node).join('.'))
  for (const node of nodes) if (node.type === 'TABLE_FUNCTION') translateSource(node, references)
  for (const node of [...nodesOf(tree)].reverse()) {
    const word = columnNamesOf(node).join('.')
    const isNiladic = niladic.test(word) && !names.has(word)
    const name =
      isNiladic && !translation.sourceOf(node).includes('"') ? word : functionNameOf(node)
    const isReplaced = name !== '' && (await translateCall(node, name, translation))
    if (isReplaced && isNiladic) translation.nameItem(node, name)
  }
}

function translateSource(source: Node, references: readonly string[]): void {
  const call = source['function'] as Node
  const name = functionNameOf(call)
  const { alias = '' } = source
  const isNamed = (source['column_name_alias'] as string[]).length > 0
  if (scalarFunctions.test(name)) {
    const node = selectOf([{ ...call, alias: alias || name }])
    const { column_name_alias } = source
    replace(source, () => ({ type: 'SUBQUERY', subquery: { node }, column_name_alias }))
  } else if (setFunctions.test(name) && alias !== '' && !isNamed) {
    const isUsed = (column: string): boolean => references.some(each => each.endsWith(column))
    if (isUsed(alias.toLowerCase()) && !isUsed(name)) update(source, { column_name_alias: [alias] })
  }
}

/** @returns whether it has replaced the node */
async function translateCall(node: Node, name: string, translation: Translation): Promise<boolean> {
  const operands = argumentsOf(node)
  const value = operands.length === 0 ? sessionValue(name, translation) : undefined
  const format =
    translation.textOf(operands[1])?.toLowerCase() ??
    (translation.isUnbound(operands[1]) ? 'hex' : 'escape')
  const synonym = synonyms.get(name)
  const sql =
    templates.get(
      `${name}/${/^(en|de)code$/.test(name) && operands.length === 2 ? format : operands.length}`,
    ) ??
    templates.get(name) ??
    (translation.client.catalog && catalogFunctions.get(name)) ??
    undefined
  if (value !== undefined) await substitute(node, '$1::text', constant(value))
  else if (/^(current_setting|set_config)$/.test(name)) return translateSetting(node, translation)
  else if (synonym !== undefined) replace(node, () => functionCall(synonym, ...operands))
  else if (name === 'json_agg') {
    const list = { ...node, function_name: 'list', schema: '', qualified_name: { path: ['list'] } }
    await substitute(node, 'to_json($1)', list)
  } else if (sql !== undefined) {
    const missing = nullLiteral()
    await substitute(node, sql, operands[0] ?? missing, operands[1] ?? missing)
  } else {
    // DuckDB has PostgreSQL's built-in functions in another schema.
    if (String(node['schema']).toLowerCase() === 'pg_catalog' && name !== '')
      update(node, { schema: '', qualified_name: { path: [name] } })
    return false
  }
  return true
}

function sessionValue(name: string, { client }: Translation): string | undefined {
  if (/^(current_(user|role)|(session_)?user)$/.test(name)) return client.user
  if (/^current_(database|catalog)$/.test(name)) return client.database
  if (name === 'current_schema') return 'public'
  if (name !== 'version') return undefined
  return `PostgreSQL ${client.settings.get('server_version')} (Logloom, in DuckDB's dialect)`
}

/** `current_setting(name, missing_ok)` and `set_config(name, value, is_local)`. Other names are left to DuckDB. */
async function translateSetting(node: Node, translation: Translation): Promise<boolean> {
  const [first = {}, second] = argumentsOf(node)
  const name = translation.textOf(first)?.toLowerCase()
  const [, value] =
    [...translation.client.settings].find(([key]) => key.toLowerCase() === name) ?? []
  if (functionNameOf(node) === 'set_config') {
    const isUnchanged = value !== undefined && value === translation.textOf(second)
    if (!isUnchanged && !translation.isUnbound(first) && !translation.isUnbound(second))
      throw sqlError('featureNotSupported', 'set_config cannot change a parameter', 'use SET')
  }
  if (value !== undefined) await substitute(node, '$1::text', constant(value))
  else if (translation.isUnbound(first)) await substitute(node, '$1::text', first)
  else if (second !== undefined) await substitute(node, 'null::text')
  else return false
  return true
}
