// The worker thread that sorts log files by partition (sort-thread.ts). An error ends it.

import { once } from 'node:events'
import { constants, getPriority, setPriority } from 'node:os'
import { type MessagePort, parentPort } from 'node:worker_threads'
import { type SortRequest, sortFile } from '../../../../loglets/file/sorted/sort-file.ts'
import type { DiskFile } from '../../../../loglets/ports/ports.ts'
import { splitByPartition } from '../../state/entry/entry-pieces.ts'
import type { FileCall, WorkerMessage } from './sort-thread.ts'

const port = parentPort as MessagePort

// Only Linux has a priority for each thread. Elsewhere this would lower that of the whole process.
if (process.platform === 'linux') {
  try {
    // At the lowest priority, a sort could hold its memory for minutes on a busy machine.
    setPriority(Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL))
  } catch (error) {
    process.emitWarning(`log files are sorted at normal priority: ${String(error)}`)
  }
}

for (let request = await receive<SortRequest>(); ; ) {
  const outcome = await sortFile(
    remoteFile('source'),
    remoteFile('target'),
    request,
    splitByPartition,
  )
  request = await send({ outcome })
}

async function receive<T>(): Promise<T> {
  const [message] = (await once(port, 'message')) as [T]
  return message
}

function send<T>(message: WorkerMessage): Promise<T> {
  const buffers = 'buffers' in message ? message.buffers : []
  port.postMessage(
    message,
    buffers.map(({ buffer }) => buffer as ArrayBuffer),
  )
  return receive()
}

function remoteFile(file: 'source' | 'target'): DiskFile {
  const call = <T>(fields: FileCall): Promise<T> => send({ ...fields, file })
  const unsupported = (): Promise<void> => Promise.reject(new Error('the caller owns the file'))
  return {
    size: () => call({ method: 'size' }),
    read: (at, length) => call({ method: 'read', ranges: [{ at, length }] }),
    readRanges: ranges => call({ method: 'read', ranges }),
    write: (buffers, at) => call({ method: 'write', buffers, at }),
    datasync: () => call({ method: 'datasync' }),
    truncate: unsupported,
    close: unsupported,
  }
}
