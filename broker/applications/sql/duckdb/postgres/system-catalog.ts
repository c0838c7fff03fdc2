// PostgreSQL's system catalogs and their functions, in DuckDB's SQL. They have the columns that common clients use.
//
// Each is a view of a few tables, whose rows the broker sends. `"@name"` refers to a table or view, and is no valid
// topic name. Topics and tables both appear as tables. A table has one index, its primary key, with the next OID.

const classOid = 1259
export const catalogOids: ReadonlyMap<string, number> = new Map([
  ['pg_class', classOid],
  ['pg_constraint', 2606],
  ['pg_namespace', 2615],
  ['pg_type', 1247],
])

/** For each column its name, its type, and the property of the row if that differs. */
export const tables: ReadonlyMap<string, string> = new Map(
  Object.entries({
    columns: `relid bigint oid, num smallint number, colname text name, typid bigint typeOid, typsize int typeSize,
      typmod int typeModifier, required bool isRequired, iskey bool isKey, initial text`,
    database: 'setting text name',
    relations:
      'relid bigint oid, topicname text name, istable bool isTable, estimate bigint, remarks text',
    settings: 'name text, setting text',
    types: `typid bigint oid, typname text name, typsize int size, sqlname text sqlName, element bigint elementOid,
      arrayid bigint arrayOid`,
  }),
)

const select = (columns: Record<string, string>, from = ''): string => {
  const items = Object.entries(columns).flatMap(([names, value]) =>
    names.split(' ').map(name => `${value} AS ${name}`),
  )
  return `SELECT ${items.join(', ')} ${from}`
}
const publicOid = '2200'
const ownerOid = '10'
const database = '(SELECT setting FROM "@database")'
const withIndex = '(VALUES (false), (true)) AS "@"(isindex)'
const noText = 'NULL::text'
const noList = 'NULL::text[]'
const noRows = 'WHERE false'

/** In the order of their dependencies. */
export const views: ReadonlyMap<string, string> = new Map(
  Object.entries({
    pg_am: `FROM (VALUES (403, 'btree')) AS "@"(oid, amname)`,
    pg_attrdef: select(
      { adrelid: 'relid', adnum: 'num', adbin: 'initial' },
      'FROM "@columns" WHERE initial IS NOT NULL',
    ),
    pg_attribute: select(
      {
        attrelid: 'relid + isindex::int',
        attnum: 'if(isindex, 1, num)',
        attname: 'colname',
        atttypid: 'typid',
        atttypmod: 'typmod',
        attlen: 'typsize',
        attnotnull: 'required',
        atthasdef: 'initial IS NOT NULL',
        attisdropped: 'false',
        attcollation: '0',
        attstattarget: '-1',
        attstorage: "'p'",
        'attidentity attgenerated attcompression': "''",
      },
      `FROM "@columns", ${withIndex} WHERE iskey OR NOT isindex`,
    ),
    pg_class: select(
      {
        oid: 'relid + isindex::int',
        relname: "topicname || if(isindex, '_pkey', '')",
        relnamespace: publicOid,
        relowner: ownerOid,
        relkind: "if(isindex, 'i', 'r')",
        relam: 'if(isindex, 403, 0)',
        relhasindex: 'istable AND NOT isindex',
        reltuples: 'estimate::float',
        relpersistence: "'p'",
        relreplident: "'d'",
        'reloptions relacl': noList,
        'relchecks reloftype relpages reltablespace reltoastrelid reltype': '0',
        'relhasrules relhastriggers relispartition relrowsecurity relforcerowsecurity': 'false',
      },
      `FROM "@relations", ${withIndex} WHERE istable OR NOT isindex`,
    ),
    pg_collation: select({ oid: '100', collname: "'default'", collnamespace: '11' }),
    pg_constraint: select(
      {
        'oid conindid': 'relid + 1',
        conrelid: 'relid',
        conname: "topicname || '_pkey'",
        connamespace: publicOid,
        contype: "'p'",
        conkey: '[num]',
        confrelid: '0',
        'condeferrable condeferred': 'false',
      },
      'FROM "@relations" JOIN "@columns" USING (relid) WHERE iskey',
    ),
    pg_database: select({
      oid: '1',
      datname: database,
      datdba: ownerOid,
      encoding: '6',
      'datcollate datctype': "'C'",
      datlocprovider: "'c'",
      daticulocale: noText,
      datacl: noList,
      datallowconn: 'true',
      datistemplate: 'false',
      dattablespace: '1663',
    }),
    pg_description: select(
      { objoid: 'relid', classoid: `${classOid}`, objsubid: '0', description: 'remarks' },
      'FROM "@relations"',
    ),
    pg_enum: select({ 'oid enumtypid enumsortorder': '0', enumlabel: noText }, noRows),
    pg_extension: select({ 'oid extnamespace': '0', 'extname extversion': noText }, noRows),
    pg_index: select(
      {
        indexrelid: 'relid + 1',
        indrelid: 'relid',
        indkey: '[num]',
        'indclass indoption': '[0]',
        'indnatts indnkeyatts': '1',
        indpred: noText,
        'indimmediate indisprimary indisunique indisvalid': 'true',
        'indisclustered indisreplident indnullsnotdistinct': 'false',
      },
      'FROM "@columns" WHERE iskey',
    ),
    pg_inherits: select({ 'inhrelid inhparent inhseqno': '0' }, noRows),
    pg_namespace: select(
      { oid: 'nspid', nspname: 'nsp', nspowner: ownerOid, nspacl: noList },
      `FROM (VALUES (11, 'pg_catalog'), (${publicOid}, 'public')) AS "@"(nspid, nsp)`,
    ),
    pg_opclass: select({ oid: '0', opcname: noText, opcdefault: 'true' }, noRows),
    pg_range: select({ 'rngtypid rngsubtype rngmultitypid': '0' }, noRows),
    pg_sequence: select(
      { 'seqrelid seqstart seqincrement seqmin seqmax seqcache': '0', seqcycle: 'false' },
      noRows,
    ),
    pg_settings: 'FROM "@settings"',
    pg_tables: select(
      { schemaname: "'public'", tablename: 'topicname', hasindexes: 'istable' },
      'FROM "@relations"',
    ),
    pg_tablespace: select({ oid: '1663', spcname: "'pg_default'" }),
    pg_type: select(
      {
        oid: 'typid',
        typname: 'typname',
        typlen: 'typsize',
        typinput: "if(element = 0, typname || 'in', 'array_in')",
        typnamespace: '11',
        typtype: "'b'",
        typcategory: "if(element = 0, 'U', 'A')",
        // Clients get this enum as a `"char"`.
        typdelim: "','::enum(',')",
        typdefault: noText,
        typarray: 'arrayid',
        typelem: 'element',
        typnotnull: 'false',
        typtypmod: '-1',
        'typbasetype typcollation typrelid': '0',
      },
      'FROM "@types"',
    ),
    'information_schema.columns': select(
      {
        table_catalog: database,
        table_schema: "'public'",
        table_name: 'topicname',
        column_name: 'colname',
        ordinal_position: 'num',
        column_default: 'initial',
        is_nullable: "if(required, 'NO', 'YES')",
        data_type: 'sqlname',
        udt_name: 'typname',
      },
      'FROM "@relations" JOIN "@columns" USING (relid) JOIN "@types" USING (typid)',
    ),
    'information_schema.schemata': select({
      catalog_name: database,
      schema_name: "'public'",
    }),
    'information_schema.tables': select(
      {
        table_catalog: database,
        table_schema: "'public'",
        table_name: 'topicname',
        table_type: "'BASE TABLE'",
      },
      'FROM "@relations"',
    ),
  }),
)

/** The catalogs of features that do not exist here. psql queries them for each `\d NAME`. */
export const emptyCatalogs = /^@pg_(inherits|policy|publication\w*|statistic_ext)$/

/** The odd names keep `key` from referring to the subquery's own columns. */
const lookUp = (key: string, query: string): string =>
  `(SELECT "@value" FROM (${query}) AS "@"("@key", "@value") WHERE "@key" = ${key})`
const keyColumn = (indexOid: string): string =>
  lookUp(indexOid, 'SELECT relid + 1, colname FROM "@columns" WHERE iskey')
const precision = "'(' || (($2 - 4) >> 16) || ',' || (($2 - 4) & 65535) || ')'"

/** `$1` and `$2` are the first arguments. */
export const catalogFunctions: ReadonlyMap<string, string> = new Map(
  Object.entries({
    format_type: `(${lookUp('$1', 'SELECT typid, sqlname FROM "@types"')} || if($2 > 0, ${precision}, ''))`,
    _pg_expandarray: "{'x': $1[1], 'n': 1}",
    obj_description: lookUp('$1', 'SELECT relid, remarks FROM "@relations"'),
    pg_database_size: 'NULL::bigint',
    pg_encoding_to_char: "'UTF8'",
    pg_get_constraintdef: `('PRIMARY KEY (' || ${keyColumn('$1')} || ')')`,
    pg_get_expr: '$1',
    pg_get_indexdef: `printf(if($2 > 0, '%s', 'CREATE INDEX USING btree (%s)'), ${keyColumn('$1')})`,
    pg_get_serial_sequence: noText,
    pg_get_userbyid: "'logloom'",
    pg_has_role: 'false',
    pg_size_pretty: 'format_bytes($1)',
    pg_table_is_visible: 'true',
    pg_table_size: 'NULL::bigint',
  }),
)

/** The names that OIDs are shown as. */
export const objectNames = {
  regclass: lookUp('$1', 'SELECT oid, relname FROM "@pg_class"'),
  regtype: lookUp('$1', 'SELECT typid, sqlname FROM "@types"'),
}
