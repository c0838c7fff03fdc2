// Applications import the core through one module, and the core names no application (docs/design/applications.md).
// The exceptions are exact: one that is no longer needed fails too.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { settingsTable } from '../../broker/applications/settings.ts'
import { coreSettings } from '../../broker/core/config/settings-table.ts'
import { codeOf, importsOf, rootDirectory, sourceFiles } from './sources.ts'

const api = 'broker/application-api.ts'
const connection = `gateway/client-connection gateway/connection gateway/output gateway/protocol-detection load/account
  load/count load/input-memory load/response-memory security/grant security/principal service/context
  service/request-pipeline loglets/ports/timers`

/** What each application imports besides the API and `wire/`, by reason. */
const importExceptions: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  jobs: {},
  leases: {},
  streams: {
    'the writer of a pipe has a lease':
      'applications/leases/propose applications/leases/renewals applications/leases/state/lease-machine',
  },
  tables: {
    'a condition can name a lease': 'applications/leases/state/lease-machine',
    'a waiter is warned of a crashed holder': 'applications/leases/lease-holders',
    'its rows are derived from stored batches': 'batches/decompress-stored batches/stored-batch',
    'repair and expiry read the batch index and the chain': 'core/api',
    'watches push to a connection, with its flow control and quota': `gateway/operations gateway/push-scheduler
      gateway/session load/read-quota load/request-scheduler load/response-memory service/context
      service/request-pipeline state/set-map`,
    'its routes run transactions, and have the formats of the routes of topics': `gateway/http/http-error
      gateway/http/read-records gateway/http/request gateway/http/request-body gateway/http/routes gateway/transaction`,
    'tokens can name rows': 'security/grant security/record-key',
    'tables are created and listed like topics': 'service/requests service/validation',
  },
  verifiable: {
    'its worker thread and the CLI hash batches without loading the broker':
      'batches/batch-part batches/decode-blocking batches/latin1 batches/stored-batch host/package-version host/plug-n-play',
    'it needs the durability and the lost ranges of the log': 'core/api loglets/durability',
    'its signing key belongs to the data directory':
      'gateway/operations security/secret-file service/context',
  },
  sql: {
    "it serves PostgreSQL's protocol": `${connection} gateway/inbound gateway/stream-output load/memory-budget
      load/memory-pool`,
    'a statement makes requests for its caller, and streams its result': `gateway/http/http-error
      gateway/http/request gateway/http/routes gateway/operations gateway/session security/origin service/write/lanes`,
    'its engine process and the CLI decode batches without loading the broker':
      'batches/decode-blocking batches/json-record batches/stored-batch host/file-limit host/package-version',
    'its engine process must find its packages with Yarn': 'host/plug-n-play',
  },
  zookeeper: {
    "it serves ZooKeeper's protocol": `${connection} core/api engine/level-gate engine/proposer
      gateway/length-prefixed-socket host/log-throttle load/client-writes security/ip-range security/secrets`,
    'a session is a lease':
      'applications/leases/propose applications/leases/renewals applications/leases/state/lease-machine',
    'it must not become the backend of its own log': `backends/zookeeper loglets/backend-address loglets/contract
      loglets/durability loglets/spec loglets/zookeeper/zookeeper loglets/zookeeper/zookeeper-provider`,
  },
}

/** The core files that name an application, with the reason. */
const nameExceptions: Readonly<Record<string, string>> = {
  'broker/core/engine/checkpoints/log-trimmer.ts':
    'a hint names the command that drops the hashes of a verifiable topic',
  'broker/gateway/http/http-error.ts': 'it maps the error codes of the wire protocol to statuses',
  'broker/core/host/finding-codes.ts': 'one table has the runbooks of all findings',
  'broker/core/security/grant.ts': 'the format of tokens has grants for the rows of tables',
  'broker/core/security/scope.ts': 'the same',
  'broker/core/snapshot/rows.ts':
    'an archive is checked without a broker, and SQL columns have their own limit',
}

const words = (text: string): string[] => text.match(/[\w/-]+/g) ?? []

describe('an application', () => {
  const names = readdirSync(join(rootDirectory, 'broker/applications')).filter(
    name => !name.endsWith('.ts'),
  )
  const outward = (name: string) =>
    importsOf(`broker/applications/${name}`).filter(
      ({ target, isOurs }) =>
        isOurs &&
        target !== api &&
        !target.startsWith('wire/') &&
        !target.startsWith(`broker/applications/${name}/`),
    )

  it.each(names)('imports only the API and its exceptions: %s', name => {
    const actual = outward(name).map(({ target }) => target.replace(/^broker\/|\.ts$/g, ''))
    expect(new Set(actual)).toEqual(
      new Set(Object.values(importExceptions[name] ?? {}).flatMap(words)),
    )
  })

  it('uses only deterministic code inside apply', () => {
    const isDeterministic = (file: string): boolean =>
      /\/(state|batches)\/|\/(ip-range|knob)\.ts$/.test(file)
    const serviceNames = new Set(
      [...codeOf(api).matchAll(/\{([^}]*)\} from '(.*)'/g)]
        .flatMap(([, list = '', origin = '']) => (isDeterministic(origin) ? [] : words(list)))
        .filter(word => word !== 'type'),
    )
    expect(serviceNames).toContain('proposeOrThrow')
    const wrong = importsOf('broker/applications').flatMap(({ file, target, isOurs }) => {
      if (!isOurs || !file.includes('/state/') || target.startsWith('wire/')) return []
      if (target !== api) return isDeterministic(target) ? [] : `${file} imports ${target}`
      const lists = codeOf(file).match(/\{[^{}]*\}(?= from '.*application-api)/g) ?? []
      return lists
        .flatMap(words)
        .filter(name => serviceNames.has(name))
        .map(name => `${file} imports ${name}`)
    })
    expect(wrong).toEqual([])
  })
})

describe('the core', () => {
  // The others assemble the product, or are its clients.
  const core = sourceFiles('broker').filter(
    file => !/^broker\/(applications\/|start\/|cli\/|console\/|broker\.ts|index\.ts)/.test(file),
  )
  const naming = (pattern: RegExp): string[] => core.filter(file => pattern.test(codeOf(file)))

  it('names neither streams nor jobs', () => {
    // Sockets, subscriptions and RPC have streams of their own.
    const streams =
      /wire\/streams|logloom\.stream|[sS]tream(Topic|Name|Keys|State|ByName|sLevel)|broker\.streams/
    expect(naming(streams)).toEqual([])
    // These call a background task a job, and are public: two members of `Broker`, a metric and a log field.
    const publicNames = /startJob|jobFailures|background_job_failures|job: task/g
    const textOf = (file: string): string => readFileSync(join(rootDirectory, file), 'utf8')
    expect(core.filter(file => /job/i.test(textOf(file).replace(publicNames, '')))).toEqual([])
  })

  it('names no other application, apart from the exceptions', () => {
    const others =
      /wire\/(tables|sql|verifiable|leases)\b|splitRowName|verifiable|znode|logloom\.(table|sql)/i
    expect(naming(others)).toEqual(Object.keys(nameExceptions))
  })

  it('reads no setting of an application', () => {
    const declared = Object.keys(settingsTable).filter(name => !(name in coreSettings))
    expect(declared).toContain('jobsBytesMax')
    expect(naming(new RegExp(`(?<!/)\\b(${declared.join('|')})\\b`))).toEqual([])
  })
})
