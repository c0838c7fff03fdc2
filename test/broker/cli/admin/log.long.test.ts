// `logloom log`.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import {
  codeOf,
  linesOf,
  run,
  start,
  startBroker,
} from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

describe('logloom log', () => {
  it('switches under load with no errors or lost records', async () => {
    const broker = await startBroker()
    const producing = start(['produce', 'flow', '-K', ':', '--url', broker.url])
    let sent = 0
    const send = (count: number): void => {
      let text = ''
      for (const end = sent + count; sent < end; sent++) text += `k:${sent}\n`
      producing.child.stdin.write(text)
    }
    await broker.run(['topic', 'create', 'flow'])
    for (const spec of ['file', 'striped:3:file', 'striped:2:file']) {
      send(5000)
      const { code, stdout } = await broker.run(['log', 'switch', spec, '--format', 'json'])
      expect(code).toBe(0)
      const { sealed, pauseMs, opened } = JSON.parse(stdout) as {
        sealed: { index: number; end: number }
        pauseMs: number
        opened: { index: number; start: number; spec: string }
      }
      const promise = 'acked records are on disk'
      expect(opened).toEqual({ index: sealed.index + 1, start: sealed.end, spec, promise })
      expect(pauseMs).toBeGreaterThanOrEqual(0)
    }
    send(5000)
    producing.child.stdin.end()
    const { code, stderr } = await producing.exited
    expect([code, stderr]).toEqual([0, expect.stringMatching(/^produced 20000 .* retries: 0\n$/)])
    const { stdout } = await broker.run(['consume', 'flow', '-e'])
    expect(linesOf(stdout)).toEqual(Array.from({ length: 20_000 }, (_, i) => String(i)))
    const described = await broker.run(['log', 'describe', '--format', 'json'])
    const { segments } = JSON.parse(described.stdout) as {
      segments: { index: number; start: number; end: number | null; spec: string; state: string }[]
    }
    expect(segments.map(({ spec, state }) => [spec, state])).toEqual([
      ['striped:auto:file', 'sealed'],
      ['file', 'sealed'],
      ['striped:3:file', 'sealed'],
      ['striped:2:file', 'open'],
    ])
    expect(segments.at(-1)?.end).toBeNull()
  })

  it('shows the chain as a table', async () => {
    const broker = await startBroker()
    await broker.run(['log', 'seal'])
    const { stdout } = await broker.run(['log', 'describe'])
    expect(stdout).toMatch(/^VERSION {2}\d+\nTAIL {5}\d+\nAPPLIED {2}\d+\nTRIM {5}\d+\n\nSEGMENT/)
    expect(stdout).toMatch(
      / 0 {2}0\.\.\d+ +striped:auto:file {2}sealed {2}\d+ B +1 {2}\/\S+\n +1 {2}\d+\.\.\(tail\) +striped:auto:file {2}open {4}0 B +1 {2}\/\S+\n$/,
    )
  })

  it('warns about a switch to memory only if it succeeds', async () => {
    const broker = await startBroker()
    const { code, stderr } = await broker.run(['log', 'switch', 'memory'])
    expect(code).toBe(0)
    expect(stderr).toContain('warning: a memory loglet is not durable')
    const refused = await broker.run(['log', 'switch', 'striped:2,servers=shared:memory'])
    expect(refused.code).toBe(1)
    expect(refused.stderr).not.toContain('warning')
    // Cluster-only loglets are not suggested, and the error says why.
    const native = await broker.run(['log', 'switch', 'native'])
    expect([native.code, native.stderr]).toEqual([
      1,
      expect.stringMatching(/"native".*it needs a cluster.*file, memory, striped/),
    ])
  })

  it('rejects an unknown spec and a lost race without changing the log', async () => {
    const broker = await startBroker()
    await broker.run(['log', 'seal'])
    const before = await broker.run(['log', 'describe', '--format', 'json'])
    const bad = await broker.run(['log', 'switch', 'papyrus', '--format', 'json'])
    expect([bad.code, codeOf(bad.stderr)]).toEqual([1, 'INVALID_SPEC'])
    const late = await broker.run([
      'log',
      'switch',
      'file',
      '--expected-index',
      '0',
      '--format',
      'json',
    ])
    expect([late.code, codeOf(late.stderr)]).toEqual([1, 'RECONFIGURE_CONFLICT'])
    const after = await broker.run(['log', 'describe', '--format', 'json'])
    const chain = (text: string): unknown => (JSON.parse(text) as { segments: unknown }).segments
    expect(chain(after.stdout)).toEqual(chain(before.stdout))
  })

  it('moves sealed segments and reports those it skipped', async () => {
    const broker = await startBroker()
    await broker.run(['produce', 't'], { input: 'a\nb\n' })
    await broker.run(['log', 'seal'])
    await broker.run(['produce', 't'], { input: 'c\n' })
    await broker.run(['log', 'switch', 'file'])
    const moved = await broker.run(['log', 'move', 'all', 'file'])
    expect(moved).toEqual({
      code: 0,
      stdout:
        'moved segment 0 from striped:auto:file to file\nmoved segment 1 from striped:auto:file to file\n',
      stderr: '',
    })
    expect((await broker.run(['consume', 't', '-e'])).stdout).toBe('a\nb\nc\n')
    const again = await broker.run(['log', 'move', '1', 'file', '--format', 'json'])
    expect(JSON.parse(again.stdout)).toEqual({
      moved: [{ index: 1, moved: false, from: 'file', to: 'file' }],
    })
    const open = await broker.run(['log', 'move', 'all', 'striped:2:file'])
    expect(open.stderr).toContain('segment 2 is open and stays on file')
    for (const [segment, spec, expected] of [
      ['2', 'striped:2:file', 'INVALID_REQUEST'],
      ['9', 'file', 'INVALID_REQUEST'],
      ['0', 'memory', 'INVALID_SPEC'],
      ['0', 'papyrus', 'INVALID_SPEC'],
    ] as const) {
      const { code, stderr } = await broker.run(['log', 'move', segment, spec, '--format', 'json'])
      expect([segment, code, codeOf(stderr)]).toEqual([segment, 1, expected])
    }
    expect((await broker.run(['log', 'move', 'some', 'file'])).code).toBe(2)
  })

  it('trims live records only with --force', async () => {
    const broker = await startBroker()
    await broker.run(['produce', 'old'], { input: 'a\nb\n' })
    await broker.run(['produce', 'new'], { input: 'c\n' })
    const { stdout } = await broker.run(['log', 'describe', '--format', 'json'])
    const { applied } = JSON.parse(stdout) as { applied: number }
    const refused = await broker.run(['log', 'trim', String(applied), '--format', 'json'])
    expect([refused.code, codeOf(refused.stderr)]).toEqual([1, 'TRIM_BLOCKED'])
    expect(refused.stderr).toContain('old')
    const forced = await broker.run(['log', 'trim', String(applied), '--force', '--format', 'json'])
    expect(forced.code).toBe(0)
    const { trim } = JSON.parse(forced.stdout) as { trim: number }
    expect(trim).toBeGreaterThan(0)
    expect(trim).toBeLessThanOrEqual(applied)
    expect((await broker.run(['consume', 'old', '-e'])).stdout).toBe('')
    await broker.run(['produce', 'old'], { input: 'd\n' })
    expect((await broker.run(['consume', 'old', '-e', '-f', String.raw`%o %v\n`])).stdout).toBe(
      '2 d\n',
    )
  })

  it('verifies a log online and offline', async () => {
    const broker = await startBroker()
    await broker.run(['produce', 'checked'], { input: 'a\nb\n' })
    const online = await broker.run(['log', 'verify', '--format', 'json'])
    expect(online.code).toBe(0)
    expect(JSON.parse(online.stdout)).toMatchObject({ ok: true, damaged: [] })
    const busy = await run(['log', 'verify', '--data', broker.data, '--format', 'json'])
    expect([busy.code, codeOf(busy.stderr)]).toEqual([1, 'DATA_DIR_LOCKED'])
    await broker.stop()
    const offline = await run(['log', 'verify', '--data', broker.data])
    expect([offline.code, offline.stdout]).toEqual([0, expect.stringMatching(/^ok: \d+ entries, /)])
  })

  it('reports each corrupt range offline and exits with 1', async () => {
    const broker = await startBroker({ args: ['--loglet', 'file'] })
    for (const text of ['first', 'second', 'third']) {
      await broker.run(['produce', 'hurt'], { input: `${text.repeat(50)}\n` })
    }
    await broker.run(['log', 'seal'])
    await broker.stop()
    corrupt(broker.data, 'second'.repeat(50))
    const { code, stdout } = await run(['log', 'verify', '--data', broker.data, '--format', 'json'])
    expect(code).toBe(1)
    const report = JSON.parse(stdout) as { ok: boolean; damaged: { from: number; to: number }[] }
    expect(report.ok).toBe(false)
    expect(report.damaged.length).toBeGreaterThan(0)
    for (const { from, to } of report.damaged) expect(to).toBeGreaterThan(from)
  })

  it('rejects a directory without a log', async () => {
    const { code, stderr } = await run([
      'log',
      'verify',
      '--data',
      temporaryDirectory(),
      '--format',
      'json',
    ])
    expect([code, codeOf(stderr)]).toEqual([1, 'INVALID_REQUEST'])
  })
})

/** Flips one bit of `text` wherever the log stores it. */
function corrupt(data: string, text: string): void {
  const files = readdirSync(data, { recursive: true, encoding: 'utf8' })
  for (const file of files.filter(name => name.endsWith('.log'))) {
    const bytes = readFileSync(join(data, file))
    const at = bytes.indexOf(text)
    if (at < 0) continue
    bytes[at + 5] = (bytes[at + 5] ?? 0) ^ 1
    writeFileSync(join(data, file), bytes)
    return
  }
  throw new Error('the text to damage is not in the log')
}
