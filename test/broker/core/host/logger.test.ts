// Logging never blocks the broker, throttles repeated lines, and pretty-prints on a terminal.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Writable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { prettyLogLine } from '../../../../broker/core/host/log-line.ts'
import { LogSink } from '../../../../broker/core/host/log-sink.ts'
import { createLogger } from '../../../../broker/core/host/logger.ts'
import { RepeatedLines } from '../../../../broker/core/host/repeated-lines.ts'

/** A stream that stalls until it is opened. */
class Pipe extends Writable {
  readonly lines: string[] = []
  private waiting: (() => void) | undefined
  private isOpen = false

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.lines.push(String(chunk))
    if (this.isOpen) done()
    else this.waiting = done
  }

  open(): void {
    this.isOpen = true
    this.waiting?.()
  }
}

describe('logging', () => {
  it('does not block on an unread pipe, and lets the process exit', async () => {
    const module = new URL('../../../../dist/broker/core/host/logger.js', import.meta.url).href
    const script = `
      import { createLogger } from ${JSON.stringify(module)}
      const logger = createLogger('info')
      for (let i = 0; i < 20_000; i++) logger.info({ i }, 'an audit log line of about a hundred characters')
      console.log(logger.dropped)
      await logger.flush()
      process.exit()`
    const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const [dropped] = (await once(child.stdout, 'data')) as [Buffer]
    expect(Number(dropped)).toBeGreaterThan(1000)
    expect(await once(child, 'exit')).toEqual([0, null])
  })

  it('reports the number of dropped lines with the next written line', async () => {
    const pipe = new Pipe()
    const logger = createLogger('info', new LogSink(pipe))
    while (logger.dropped < 3) logger.info({ text: 'x'.repeat(900) }, 'much')
    pipe.open()
    await logger.flush()
    logger.info({}, 'again')
    await logger.flush()
    expect(pipe.lines.at(-3)).toContain('"dropped":3,"msg":"log lines were dropped')
    expect(pipe.lines.at(-2)).toContain('"msg":"again"')
  })

  it('suppresses and counts a repeated warning, ignoring its numbers', () => {
    const pipe = new Pipe()
    pipe.open()
    const logger = createLogger('info', new LogSink(pipe))
    for (let i = 0; i < 50; i++) logger.warn({ lsn: i, error: `no response in ${i} ms` }, 'waiting')
    logger.warn({ error: 'no response in 7 ms', node: 'n2' }, 'waiting')
    // Audit lines are never suppressed.
    for (let i = 0; i < 3; i++) logger.warn({ mechanism: 'key' }, 'authentication failed')
    expect(pipe.lines).toHaveLength(5)
  })

  it('doubles the interval between repeated lines, and resets it after a quiet period', () => {
    const lines = new RepeatedLines()
    const written: number[] = []
    for (let second = 0; second <= 150; second++)
      if (lines.admit('x', second * 1000) !== undefined) written.push(second)
    expect(written).toEqual([0, 10, 30, 70, 150])
    expect(lines.admit('y', 151_000)).toBe(0)
    expect(lines.admit('x', 1_000_000)).toBe(0)
    expect(lines.admit('x', 1_010_000)).toBe(0)
  })

  it('is pretty-printed on a terminal', () => {
    const time = new Date(2026, 0, 2, 3, 4, 5).getTime()
    const line = {
      level: 40,
      time,
      pid: 1,
      node: 'n2',
      error: 'no response',
      count: 2,
      msg: 'waiting',
    }
    expect(prettyLogLine(JSON.stringify(line), false)).toBe(
      '03:04:05 WARN  waiting  node=n2 error="no response" count=2\n',
    )
  })
})
