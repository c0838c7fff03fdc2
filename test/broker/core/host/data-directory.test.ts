// Only one broker at a time can use a data directory, however the previous one ended.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setImmediate, setTimeout } from 'node:timers/promises'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { openDataDirectory } from '../../../../broker/core/host/data-directory.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const children: ChildProcess[] = []

afterEach(() => {
  vi.useRealTimers()
  for (const child of children.splice(0)) child.kill('SIGKILL')
})

const codeOf = (opening: Promise<unknown>): Promise<unknown> =>
  opening.then(
    () => 'opened',
    (error: { code?: string }) => error.code,
  )

/** Starts an idle process. */
async function idleProcess(): Promise<ChildProcess & { pid: number }> {
  const child = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'])
  children.push(child)
  await once(child, 'spawn')
  return child as ChildProcess & { pid: number }
}

const module = new URL('../../../../dist/broker/core/host/data-directory.js', import.meta.url).href

/** Node arguments for a process that locks the directory, reports it, and keeps the lock. */
function holderArgs(path: string): string[] {
  const script = `
    import { openDataDirectory } from ${JSON.stringify(module)}
    await openDataDirectory(${JSON.stringify(path)})
    console.log('taken')
    setInterval(() => {}, 1000)`
  return ['--input-type=module', '-e', script]
}

async function holderOn(
  path: string,
  command = process.execPath,
  before: readonly string[] = [],
): Promise<ChildProcess> {
  const child = spawn(command, [...before, ...holderArgs(path)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  children.push(child)
  const [said] = (await once(child.stdout, 'data')) as [Buffer]
  expect(String(said)).toBe('taken\n')
  return child
}

function holderOf(path: string): string[] {
  return readFileSync(join(path, 'LOCK'), 'utf8').trim().split(' ')
}

/** Writes the lock file as process `pid` would. */
function writeLock(path: string, pid: number, nonce: string): void {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  const ticks = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19]
  const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  writeFileSync(join(path, 'LOCK'), `${pid} ${ticks}@${boot} ${nonce}\n`)
}

describe('a data directory', () => {
  it('is created with a version and a stable node id', async () => {
    const path = join(temporaryDirectory(), 'deep', 'down')
    const first = await openDataDirectory(path)
    expect(first).toMatchObject({ path, nodeId: expect.stringMatching(/^n-[0-9a-f]{8}$/) })
    expect(readFileSync(join(path, 'VERSION'), 'utf8')).toBe('1\n')
    first.release()
    const second = await openDataDirectory(path)
    expect(second.nodeId).toBe(first.nodeId)
    second.release()
    expect(readdirSync(path).sort()).toEqual(['VERSION', 'cluster.json'])
  })

  it.skipIf(process.platform === 'win32')(
    'is closed to other users when it is new, and keeps its mode when it is not',
    async () => {
      const parent = temporaryDirectory()
      const modeOf = (path: string): number => statSync(path).mode & 0o777
      const umask = process.umask(0o022)
      try {
        const path = join(parent, 'deep', 'down')
        ;(await openDataDirectory(path)).release()
        expect([modeOf(path), modeOf(join(parent, 'deep'))]).toEqual([0o750, 0o755])
        chmodSync(path, 0o775)
        ;(await openDataDirectory(path)).release()
        expect(modeOf(path)).toBe(0o775)
      } finally {
        process.umask(umask)
      }
    },
  )

  it('stays locked until it is released', async () => {
    const path = temporaryDirectory()
    const first = await openDataDirectory(path)
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
    first.release()
    first.release()
    ;(await openDataDirectory(path)).release()
  })

  it('from a newer version is rejected and left unchanged', async () => {
    const path = temporaryDirectory()
    writeFileSync(join(path, 'VERSION'), '99\n')
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_NEWER')
    expect(readdirSync(path)).toEqual(['VERSION'])
  })

  it('that cannot be created is rejected', async () => {
    const file = join(temporaryDirectory(), 'file')
    writeFileSync(file, '')
    expect(await codeOf(openDataDirectory(join(file, 'below')))).toBe('DATA_DIR_UNWRITABLE')
  })
})

describe.skipIf(!existsSync('/proc/self/stat'))('a lock', () => {
  it('held by a live process is respected', async () => {
    const path = temporaryDirectory()
    const { pid } = await idleProcess()
    writeLock(path, pid, 'aa')
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
  })

  it('held by a zombie process is taken over', async () => {
    const path = temporaryDirectory()
    // The shell execs a program that never reaps its child, so the killed child becomes a zombie.
    const shell = spawn('sh', ['-c', 'sleep 60 & echo $!; exec sleep 61'], {
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    children.push(shell)
    const [line] = (await once(shell.stdout, 'data')) as [Buffer]
    const pid = Number(String(line))
    writeLock(path, pid, 'aa')
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
    const isShell = (): boolean => readFileSync(`/proc/${shell.pid}/comm`, 'utf8') !== 'sleep\n'
    while (isShell()) await setImmediate()
    process.kill(pid, 'SIGKILL')
    while (!/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))) await setImmediate()
    ;(await openDataDirectory(path)).release()
  })

  it('held by a killed process is taken over', async () => {
    const path = temporaryDirectory()
    const child = await idleProcess()
    writeLock(path, child.pid, 'aa')
    child.kill('SIGKILL')
    await once(child, 'exit')
    const taken = await openDataDirectory(path)
    expect(holderOf(path)[0]).toBe(String(process.pid))
    taken.release()
    expect(readdirSync(path).sort()).toEqual(['VERSION', 'cluster.json'])
  })

  it('whose pid was reused, or that predates a reboot, is taken over', async () => {
    for (const started of ['1@', '0@some-other-boot', 'unknown', '']) {
      const path = temporaryDirectory()
      writeFileSync(join(path, 'LOCK'), `${process.pid} ${started} aa\n`)
      ;(await openDataDirectory(path)).release()
    }
  })

  it('that was only partly written is taken over', async () => {
    for (const content of ['', '\n', 'x', '12', '-5 0 0', '9'.repeat(400)]) {
      const path = temporaryDirectory()
      writeFileSync(join(path, 'LOCK'), content)
      ;(await openDataDirectory(path)).release()
    }
  })

  it('is taken over from a process that died during its own takeover', async () => {
    const path = temporaryDirectory()
    writeFileSync(join(path, 'LOCK'), '999999999 1@ aa\n')
    writeFileSync(join(path, 'LOCK.after.aa'), '999999998 1@ bb\n')
    const taken = await openDataDirectory(path)
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
    taken.release()
    expect(readdirSync(path).sort()).toEqual(['VERSION', 'cluster.json'])
  })

  it('is respected while another process is taking it over', async () => {
    const path = temporaryDirectory()
    const { pid } = await idleProcess()
    writeLock(path, pid, 'bb')
    const own = readFileSync(join(path, 'LOCK'))
    writeFileSync(join(path, 'LOCK.after.aa'), own)
    writeFileSync(join(path, 'LOCK'), '999999999 1@ aa\n')
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
  })

  it('held by a live process in another pid namespace is respected until that process dies', async () => {
    const path = temporaryDirectory()
    const holder = await holderOn(path)
    // From another pid namespace, the pid is either unused or belongs to a different process.
    const [, , ...rest] = holderOf(path)
    for (const seen of ['999999999 1@', `${process.pid} 1@`]) {
      const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
      writeFileSync(join(path, 'LOCK'), `${seen}${boot} ${rest.join(' ')}\n`)
      expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
    }
    rmSync(join(path, 'LOCK'))
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
    holder.kill('SIGKILL')
    await once(holder, 'exit')
    const taken = await openDataDirectory(path)
    taken.release()
  })

  it('works across pid namespaces, as with two containers on one volume', async () => {
    const path = temporaryDirectory()
    const apart = ['-r', '-m', '-p', '-f', '--mount-proc', '--kill-child', process.execPath]
    const first = await holderOn(path, 'unshare', apart)
    expect(holderOf(path)[0]).toBe('1')
    const second = spawn('unshare', [...apart, ...holderArgs(path)], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    children.push(second)
    const [said] = (await Promise.race([
      once(second.stdout, 'data'),
      once(second.stderr, 'data'),
    ])) as [Buffer]
    expect(String(said)).toContain('DATA_DIR_LOCKED')
    first.kill('SIGKILL')
    await once(first, 'exit')
    await holderOn(path, 'unshare', apart)
  })

  it('works in a directory whose path is too long for a socket address', async () => {
    const path = join(temporaryDirectory(), 'd'.repeat(120), 'e'.repeat(120))
    const first = await openDataDirectory(path)
    expect(await codeOf(openDataDirectory(path))).toBe('DATA_DIR_LOCKED')
    first.release()
    ;(await openDataDirectory(path)).release()
    expect(readdirSync(path).sort()).toEqual(['VERSION', 'cluster.json'])
  })

  it('held by another machine is respected while its heartbeat continues', async () => {
    const path = temporaryDirectory()
    const lock = join(path, 'LOCK')
    writeFileSync(lock, '7 1@another-boot aa socket elsewhere\n')
    const opening = codeOf(openDataDirectory(path))
    const beat = setInterval(() => writeFileSync(lock, readFileSync(lock)), 20)
    expect(await opening).toBe('DATA_DIR_LOCKED')
    clearInterval(beat)
    // No heartbeat for an hour.
    utimesSync(lock, Date.now() / 1000, Date.now() / 1000 - 3600)
    ;(await openDataDirectory(path)).release()
  })

  it('that is taken over anyway is reported to its previous holder', async () => {
    const path = temporaryDirectory()
    const lost = new Promise<Error>(resolve => {
      void openDataDirectory(path, { onLost: resolve }).then(() =>
        writeFileSync(join(path, 'LOCK'), '7 1@another-boot aa socket elsewhere\n'),
      )
    })
    expect(await lost).toMatchObject({ code: 'DATA_DIR_LOCKED' })
  })

  it('is not overwritten by an in-flight heartbeat of the previous holder', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    const path = temporaryDirectory()
    const lock = join(path, 'LOCK')
    for (let i = 0; i < 100; i++) {
      const directory = await openDataDirectory(path)
      vi.advanceTimersByTime(2000)
      directory.release()
      writeFileSync(lock, 'next')
      await setTimeout(2)
      expect(readFileSync(lock, 'utf8')).toBe('next')
      rmSync(lock)
    }
  })

  it('has one holder at a time when many processes race for a stale lock', async () => {
    const path = temporaryDirectory()
    // Each process locks the directory repeatedly and creates an exclusive file while it holds the lock.
    const racer = `
      import { closeSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs'
      import { openDataDirectory } from ${JSON.stringify(module)}
      const path = ${JSON.stringify(path)}
      for (let taken = 0; taken < 60; ) {
        let directory
        try {
          directory = await openDataDirectory(path)
        } catch (error) {
          if (error.code === 'DATA_DIR_LOCKED') continue
          throw error
        }
        closeSync(openSync(path + '/held', 'wx'))
        // Long enough for a second holder to show.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
        rmSync(path + '/held')
        taken++
        // Two of three times it leaves the lock of a dead process behind.
        if (taken % 3 === 0) directory.release()
        else {
          writeFileSync(path + '/dead' + process.pid, '999999999 1@ ' + process.pid + 'x' + taken)
          renameSync(path + '/dead' + process.pid, path + '/LOCK')
        }
      }`
    const racers = [0, 1, 2, 3, 4, 5].map(() =>
      spawn(process.execPath, ['--input-type=module', '-e', racer], {
        stdio: ['ignore', 'ignore', 'pipe'],
      }),
    )
    children.push(...racers)
    const ends = await Promise.all(
      racers.map(async child => {
        let stderr = ''
        child.stderr.on('data', chunk => {
          stderr += String(chunk)
        })
        const [code] = (await once(child, 'exit')) as [number]
        return `${code} ${stderr}`
      }),
    )
    expect(ends).toEqual(racers.map(() => '0 '))
  })
})
