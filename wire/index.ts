// Exports of wire/. The broker uses ws through wire/transport/server.ts, which browsers never load.

export {
  bufferView,
  callHandler,
  callLockFunction,
  encodeUtf8,
  hasAsyncContext,
  hasProcessExited,
  heapBytes,
  isInHandler,
  mayBeInLockFunction,
  nextLoopIteration,
  processTag,
  runningHandlerScope,
  warn,
} from '#platform'
export { openSocket, probeHealth } from '#socket'
export { onAbort } from './async/on-abort.ts'
export {
  type BatchRecord,
  batchHeaderBytes,
  type Codec,
  checkBatch,
  compressBatch,
  decodeBatch,
  decodeBatchSync,
  encodeBatch,
  readBatchHeader,
  stampProducer,
  supportedCodecs,
} from './batches/batch.ts'
export {
  BatchBuilder,
  type HeadersInput,
  type RecordInput,
} from './batches/batch-builder.ts'
export { murmur2, partitionForKey } from './batches/partitioner.ts'
export { crc32 } from './bytes/crc32.ts'
export {
  type ErrorCode,
  errorTable,
  invalidRequest,
  LogloomError,
  type WireError,
} from './errors.ts'
export {
  array,
  bin,
  bool,
  int,
  map,
  optArray,
  optBin,
  optBool,
  optInt,
  optMap,
  optStr,
  optUint,
  str,
  uint,
} from './frames/fields.ts'
export { type Frame, packFrame, unpackFrame } from './frames/frame.ts'
export { checkFrame } from './frames/guard.ts'
export { wireLimits } from './limits.ts'
export { checkTopicName } from './topic-name.ts'
export { RequestChannel } from './transport/channel.ts'
export type { FrameSocket } from './transport/socket.ts'
