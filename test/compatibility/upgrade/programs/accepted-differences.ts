// The intended differences between the last release's programs and this build. Each needs a line in the changelog.

import type { AcceptedDifference, Check } from './results.ts'

const brokerInternals =
  'Broker resolveSettings RunningLogServer Settings settingsTable startLogServer StartLogServerOptions'
const logInternals = `
  Acceptor AcceptorOptions AppendError Chain ChainConflictError ChainInvalidError Clock decodeChain Disk DiskFile
  encodeChain extend FileLogletProvider FileLogletProviderOptions FileMetaStore FileMetaStoreOptions firstChain
  formatSpec headPrefixBytes Hole isStriped lastSegment LeafSpec leavesOf LogletRegistry LogletSpec
  LogletStalledError Lsn lsn LsnItem LsnSlice MemoryLogletOptions MemoryLogletProvider MemoryMetaStore MetaStore
  MetaStoreCorruptError MetaStoreProvider MetaStoreUnavailableError modify nodeClock nodeDisk nodeRandom Note
  NoteStore parseSpec PaxosMetaStore PaxosMetaStoreOptions Random ReconfigureResult Segment segmentAt
  segmentByIndex startOf StripedLoglet StripedPorts StripedSpec stripesMax truncate validate VirtualLog
  VirtualLogEvent VirtualLogOptions writeHeadPrefix WriteResult`

const notExported = (specifier: string, names: string): readonly Check[] =>
  names
    .trim()
    .split(/\s+/)
    .map(name => [`exports: ${specifier} ${name}`, 'it is not exported'])

export const acceptedDifferences: readonly AcceptedDifference[] = [
  {
    reason: 'The symbol is not exported, and each copy of its declaration is a different type.',
    checks: [['exports: logloom/client Job', 'a symbol was removed']],
  },
  {
    reason: 'The manual does not show them.',
    checks: [
      ...notExported('logloom', brokerInternals),
      ...notExported('logloom/loglets', logInternals),
    ],
  },
  {
    reason: 'The manual does not show its values `beginning` and `end`.',
    checks: [
      ['exports: logloom/client ConsumerOptions', 'autoOffsetReset rejects old values'],
      ['exports: logloom/client QueueOptions', 'autoOffsetReset rejects old values'],
    ],
  },
  {
    reason:
      'A codec may be asynchronous. Only code that calls its functions itself must await them.',
    checks: [
      ['exports: logloom/client Topic', 'deserialize rejects old values'],
      ['exports: logloom/client TopicCodec', 'deserialize is not assignable'],
      ['exports: logloom/client TopicCodec', 'serialize is not assignable'],
    ],
  },
  {
    reason: 'The manual does not show it: only transactions call it.',
    checks: [['exports: logloom/client Producer', 'sendAtomic is not assignable']],
  },
  {
    reason: 'It accepts `null` too.',
    checks: [['exports: logloom/client ExpiryOptions', 'ttlMs is not assignable']],
  },
  {
    reason: 'It accepts `false` too.',
    checks: [['exports: logloom/client QueueOptions', 'deadLetter is not assignable']],
  },
]

/** What a reader of the release's manual has to change in one of its pages. */
export interface UpgradeStep {
  readonly page: string
  /** Text of a sample or a session. */
  readonly from: string
  readonly to: string
  /** Words of the changelog's line that names this step. */
  readonly changelog: string
}

export const upgradeSteps: readonly UpgradeStep[] = [
  {
    page: 'docs/develop/http.md',
    from: '-d 4 localhost:5640/tables/stock/rows/fruit/apple',
    to: "-d 4 'localhost:5640/tables/stock/rows/fruit/apple?ttl=none'",
    changelog: "An update keeps a row's expiry and lease",
  },
  {
    page: 'docs/operate/backup.md',
    from: 'restore backup/*.snapshot --topic orders',
    to: 'restore backup/*.snapshot --topic orders --move',
    changelog: 'A snapshot restore makes offsets jump',
  },
  {
    page: 'docs/operate/repairs.md',
    from: "'retention.ms': '7' }",
    to: "'retention.ms': '7ms' }",
    changelog: 'A retention below 1,000 needs a unit',
  },
  {
    page: 'docs/operate/undo.md',
    from: 'undo: logloom restore --table stock --before 3 --rename stock=stock_before_3',
    to: 'undo: logloom restore --table stock --before 3',
    changelog: 'The commands that `logloom history` lists undo in place',
  },
]
