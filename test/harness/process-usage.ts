// Resource usage of another process, from /proc (see proc(5)).

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'

/** USER_HZ on the Linux platforms that Node supports. */
const ticksPerSecond = 100
/** HotSpot's JIT threads, by their names, which the kernel truncates to 15 bytes. */
const jitThread = /^(?:C[12] CompilerThre|Sweeper thread)/

export interface Usage {
  /** CPU time of all threads except a JVM's JIT compiler. Threads that have exited are missing. */
  readonly cpuMs: number
  readonly jitMs: number
  /** The main thread's part of `cpuMs`. */
  readonly mainMs: number
  /** Bytes of read and write system calls on files and sockets. `sendfile` counts as both, `mmap` as neither. */
  readonly readBytes: number
  readonly writtenBytes: number
  /** Bytes that it caused to be read from a block device. */
  readonly deviceReadBytes: number
}

/** CPU time of all threads so far, in steps of 10 ms: fields 14 and 15 of `stat`. */
export function cpuMsOf(pid: number): number {
  return statMsOf(pid, 14)
}

/** CPU time of the children that have exited, in steps of 10 ms: fields 16 and 17 of `stat`. */
export function exitedChildrenCpuMsOf(pid: number): number {
  return statMsOf(pid, 16)
}

/** The sum of the user time in `field`, and the system time that follows it. */
function statMsOf(pid: number, field: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return ((Number(fields[field - 3]) + Number(fields[field - 2])) * 1000) / ticksPerSecond
}

/** CPU time of the whole machine so far: user, nice, system and interrupt time, from the first line of /proc/stat. */
export function machineCpuMs(): number {
  const fields = readFileSync('/proc/stat', 'utf8').split(/\s+/, 8)
  return ([1, 2, 3, 6, 7].reduce((sum, i) => sum + Number(fields[i]), 0) * 1000) / ticksPerSecond
}

/** The read requests that the block device below `path` has completed, for all processes; NaN if it has none. */
export function countDeviceReads(path: string): number {
  const { dev } = statSync(path)
  const [major, minor] = [(dev >>> 8) & 0xfff, (dev & 0xff) | ((dev >>> 12) & 0xfff00)]
  const file = `/sys/dev/block/${major}:${minor}/stat`
  return existsSync(file) ? Number.parseInt(readFileSync(file, 'utf8'), 10) : Number.NaN
}

/** Resident memory that is not backed by a file, so without LMDB's mapping. */
export function anonymousBytesOf(pid: number): number {
  return fieldOf(readFileSync(`/proc/${pid}/status`, 'utf8'), 'RssAnon') * 1024
}

/** The resident set size, and its peak since the process started. */
export function residentBytesOf(pid: number): { readonly current: number; readonly peak: number } {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return { current: fieldOf(status, 'VmRSS') * 1024, peak: fieldOf(status, 'VmHWM') * 1024 }
}

/** Samples a figure every 50 ms. @returns a function that stops the sampling and gives the peak */
export function samplePeak(measure: () => number): () => number {
  let peak = 0
  const sample = (): number => (peak = Math.max(peak, measure()))
  const timer = setInterval(sample, 50).unref()
  return () => {
    clearInterval(timer)
    return sample()
  }
}

/** @returns a function that gives the usage since this call */
export function trackUsage(pid: number): () => Usage {
  const io = (): string => readFileSync(`/proc/${pid}/io`, 'utf8')
  const [threadsBefore, ioBefore] = [threadsOf(pid), io()]
  return () => {
    const time = { cpuMs: 0, jitMs: 0, mainMs: 0 }
    for (const [id, { isJit, ms }] of threadsOf(pid)) {
      const usedMs = ms - (threadsBefore.get(id)?.ms ?? 0)
      time[isJit ? 'jitMs' : 'cpuMs'] += usedMs
      if (Number(id) === pid) time.mainMs = usedMs
    }
    const ioAfter = io()
    const growthOf = (name: string): number => fieldOf(ioAfter, name) - fieldOf(ioBefore, name)
    return {
      ...time,
      readBytes: growthOf('rchar'),
      writtenBytes: growthOf('wchar'),
      deviceReadBytes: growthOf('read_bytes'),
    }
  }
}

/** The CPU time so far of each thread of a process and of its descendants, in ms by thread id. */
export function threadTimesOf(pid: number): ReadonlyMap<string, number> {
  const times = new Map<string, number>()
  const pids = [pid]
  for (const each of pids)
    unlessExited(() => {
      for (const [id, { ms }] of threadsOf(each)) times.set(id, ms)
      const children = readFileSync(`/proc/${each}/task/${each}/children`, 'utf8')
      pids.push(...(children.match(/\d+/g) ?? []).map(Number))
    })
  return times
}

interface Thread {
  readonly isJit: boolean
  readonly ms: number
}

function threadsOf(pid: number): ReadonlyMap<string, Thread> {
  const threads = new Map<string, Thread>()
  for (const id of readdirSync(`/proc/${pid}/task`)) {
    const read = (file: string): string => readFileSync(`/proc/${pid}/task/${id}/${file}`, 'utf8')
    unlessExited(() => {
      const ns = Number.parseInt(read('schedstat'), 10)
      threads.set(id, { isJit: jitThread.test(read('comm')), ms: ns / 1e6 })
    })
  }
  return threads
}

function unlessExited(read: () => void): void {
  try {
    read()
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const hasExited = code === 'ENOENT' || code === 'ESRCH'
    if (!hasExited) throw error
  }
}

function fieldOf(text: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(text)?.[1])
}
