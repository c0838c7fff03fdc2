// `logloom/loglets`: the shared log as a library, and the types needed to implement a loglet. The conformance suite is
// a separate export.

export type { Engines } from './backends.ts'
export {
  type Chain,
  ChainConflictError,
  ChainInvalidError,
  decodeChain,
  encodeChain,
  extend,
  firstChain,
  type Hole,
  lastSegment,
  modify,
  type Segment,
  segmentAt,
  segmentByIndex,
  startOf,
  truncate,
  validate,
} from './chain.ts'
export {
  type AppendOutcome,
  type Entry,
  type EntryItem,
  entryBytesMax,
  type GapItem,
  type GapKind,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletError,
  LogletExistsError,
  LogletFailedError,
  LogletLostError,
  type LogletParams,
  type LogletProperties,
  type LogletProvider,
  LogletRefusedError,
  LogletSealedError,
  LogletSpecError,
  LogletUnavailableError,
  type Lsn,
  lsn,
  type PlaceRequest,
  type Position,
  position,
  type RefusalReason,
  type Scope,
  type Slice,
  type SliceResult,
  type TailListener,
  type TailState,
} from './contract.ts'
export { headOf, headPrefixBytes, writeHeadPrefix } from './entry-head.ts'
export { FileLogletProvider, type FileLogletProviderOptions } from './file/file-provider.ts'
export { type MemoryLogletOptions, MemoryLogletProvider } from './memory/memory-provider.ts'
export { FileMetaStore, type FileMetaStoreOptions } from './metastore/file.ts'
export { MemoryMetaStore } from './metastore/memory.ts'
export {
  type MetaStore,
  MetaStoreCorruptError,
  type MetaStoreProvider,
  MetaStoreUnavailableError,
  type Note,
  type NoteStore,
  type WriteResult,
} from './metastore/metastore.ts'
export { Acceptor, type AcceptorOptions } from './metastore/paxos/acceptor.ts'
export {
  PaxosMetaStore,
  type PaxosMetaStoreOptions,
} from './metastore/paxos/paxos-metastore.ts'
export { nodeClock, nodeRandom } from './ports/node-clock.ts'
export { nodeDisk } from './ports/node-disk.ts'
export type { Clock, Disk, DiskFile, Random } from './ports/ports.ts'
export { LogletRegistry } from './registry.ts'
export {
  formatSpec,
  isStriped,
  type LeafSpec,
  type LogletSpec,
  leavesOf,
  parseSpec,
  type StripedSpec,
  stripesMax,
} from './spec.ts'
export { LogletStalledError, StripedLoglet, type StripedPorts } from './striped/striped-loglet.ts'
export {
  AppendError,
  type LsnItem,
  type LsnSlice,
  type ReconfigureResult,
  VirtualLog,
  type VirtualLogEvent,
  type VirtualLogOptions,
} from './virtual-log/virtual-log.ts'
