// Uses strace to check what kill -9 cannot: no ack is sent before its sync returns. After an injected EIO the
// broker sends no ack and exits with code 1, and everything acked earlier is readable.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect } from '../../../client/index.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { syncCalls } from '../../support/slow-disk.ts'
import { withDirectory } from '../../support/temp-directory.ts'

export interface FsyncOrderReport {
  readonly requests: number
  /** Replies for which write → sync → reply was seen in this order. */
  readonly covered: number
  readonly violations: readonly string[]
}

/** Sends `requests` records one at a time, so that each reply needs its own sync. */
export function fsyncOrder(requests: number, loglet: string): Promise<FsyncOrderReport> {
  return withDirectory(async directory => {
    const trace = join(directory, 'trace')
    const broker = await startBrokerProcess({
      data: join(directory, 'data'),
      args: ['--loglet', loglet],
      wrapper: [
        'strace',
        '-f',
        '-qq',
        '-y',
        '-s',
        '4096',
        '-e',
        'trace=write,writev,pwrite64,pwritev,fdatasync,openat',
        '-o',
        trace,
      ],
    })
    const client = await connect(broker.url)
    const producer = client.producer({ lingerMs: 0 })
    for (let i = 0; i < requests; i++)
      await producer.send('synced', { value: `marker-${i}-end` }, { partition: 0 })
    await client.close()
    await broker.kill('SIGTERM')
    return checkTrace(await readFile(trace, 'utf8'), requests)
  })
}

/**
 * For each marker, expects its first write to a `.log` file, then a complete fdatasync of that file unless the write
 * had `O_DSYNC`, then the reply. A socket write between the marker's write and the end of the sync is a violation.
 */
function checkTrace(text: string, requests: number): FsyncOrderReport {
  const calls = parseTrace(text)
  const violations: string[] = []
  let covered = 0
  for (let i = 0; i < requests; i++) {
    const written = calls.findIndex(c => c.isLogWrite && c.text.includes(`marker-${i}-end`))
    if (written < 0) {
      violations.push(`marker ${i} was never written`)
      continue
    }
    const file = calls[written]?.path
    const synced =
      calls[written]?.isDsync === true
        ? written
        : calls.findIndex(
            (c, at) =>
              at > written &&
              c.name === 'fdatasync' &&
              c.path === file &&
              c.startedAfter > (calls[written]?.endedAt ?? 0) &&
              c.ok,
          )
    if (synced < 0) {
      violations.push(`marker ${i}: no fdatasync of ${file} after its write`)
      continue
    }
    const [from, to] = [calls[written]?.startedAfter ?? 0, calls[synced]?.endedAt ?? 0]
    const early = calls.find(c => c.isSocketWrite && c.startedAfter > from && c.startedAfter < to)
    const reply = calls.slice(synced + 1).find(c => c.isSocketWrite)
    if (early !== undefined)
      violations.push(
        `marker ${i}: a socket write before its sync ended: ${early.text.slice(0, 120)}`,
      )
    else if (reply === undefined) violations.push(`marker ${i}: no reply after its sync`)
    else covered++
  }
  return { requests, covered, violations }
}

interface Call {
  readonly name: string
  readonly path: string
  readonly text: string
  readonly ok: boolean
  /** Line numbers of the trace at which the call began and ended. */
  readonly startedAfter: number
  readonly endedAt: number
  /** A successful call on a descriptor that was opened with `O_DSYNC`. */
  readonly isDsync: boolean
  readonly isLogWrite: boolean
  readonly isSocketWrite: boolean
}

/** Joins `<unfinished ...>` lines with their `resumed` lines. Returns the calls in completion order. */
function parseTrace(text: string): Call[] {
  const open = new Map<string, { head: string; line: number }>()
  const calls: Call[] = []
  const dsyncFds = new Set<string>()
  text.split('\n').forEach((raw, line) => {
    const match = /^(\d+)\s+(.*)$/.exec(raw)
    if (match === null) return
    const [, pid = '', rest = ''] = match
    if (rest.endsWith('<unfinished ...>')) {
      open.set(pid, { head: rest.slice(0, -'<unfinished ...>'.length), line })
      return
    }
    const resumed = /^<\.\.\. \w+ resumed>(.*)$/.exec(rest)
    const begun = resumed === null ? undefined : open.get(pid)
    const whole = begun === undefined ? rest : begun.head + (resumed?.[1] ?? '')
    const [, opened] = /^openat\(.* = (\d+)</.exec(whole) ?? []
    if (opened !== undefined) dsyncFds[whole.includes('O_DSYNC') ? 'add' : 'delete'](opened)
    const call = /^(\w+)\((\d+)<([^>]*)>/.exec(whole)
    if (call === null) return
    const [, name = '', fd = '', path = ''] = call
    const ok = !/ = -1 /.test(whole)
    const isWrite = name !== 'fdatasync'
    calls.push({
      name,
      path,
      text: whole,
      ok,
      isDsync: ok && dsyncFds.has(fd),
      startedAfter: begun?.line ?? line,
      endedAt: line,
      isLogWrite: isWrite && path.endsWith('.log'),
      isSocketWrite: isWrite && path.startsWith('socket:'),
    })
  })
  return calls
}

export interface SyncErrorReport {
  readonly ackedBefore: number
  readonly ackedAfterError: number
  /** Time from the last ack to the process exit. */
  readonly stopMs: number
  readonly exitCode: number | string
  readonly readableAfterRestart: number
  readonly missing: number
}

/**
 * Fails the n-th sync (overall, or of one file) with EIO while records are sent one at a time, then restarts the
 * broker and reads them back.
 */
export function syncError(nth: number, file?: string): Promise<SyncErrorReport> {
  return withDirectory(async directory => {
    const data = join(directory, 'data')
    const calls = file === undefined ? syncCalls : 'fdatasync'
    // One pool thread, since strace counts calls per thread.
    const broker = await startBrokerProcess({
      data,
      // The state store syncs when it commits, by default only every 30 s.
      args: [
        '--loglet',
        'file',
        ...(file === undefined ? [] : ['--state-commit-interval-ms', '10000']),
      ],
      wrapper: [
        'strace',
        '-f',
        '-qq',
        '-e',
        `trace=${calls}`,
        '-e',
        `inject=${calls}:error=EIO:when=${nth}`,
        ...(file === undefined ? [] : ['-P', join(data, file)]),
        '-o',
        '/dev/null',
      ],
      env: { UV_THREADPOOL_SIZE: '1' },
    })
    const client = await connect(broker.url)
    const producer = client.producer({ lingerMs: 0, deliveryTimeoutMs: 3000 })
    const acked: string[] = []
    const end = { gone: false }
    let ackedAfterError = 0
    let lastAck = performance.now()
    let stopMs = Number.NaN
    void broker.exited.then(() => {
      end.gone = true
      stopMs = performance.now() - lastAck
    })
    for (let i = 0; !end.gone && i < 100_000; i++) {
      try {
        await producer.send('errors', { value: `v${i}` }, { partition: 0 })
        acked.push(`v${i}`)
        lastAck = performance.now()
        if (end.gone) ackedAfterError++
      } catch {
        break
      }
    }
    const exitCode = await broker.exited
    await client.close()
    const again = await startBrokerProcess({ data })
    const reader = await connect(again.url)
    const values = new Set<string>()
    for await (const record of reader.read('errors', {
      from: 'beginning',
      until: 'end',
      as: 'text',
    }))
      values.add(String(record.value))
    await reader.close()
    await again.kill('SIGTERM')
    return {
      ackedBefore: acked.length,
      ackedAfterError,
      stopMs,
      exitCode,
      readableAfterRestart: values.size,
      missing: acked.filter(v => !values.has(v)).length,
    }
  })
}
