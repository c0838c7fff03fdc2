// `logloom demo` as a process. Speed is not asserted, because it depends on the machine.

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { get } from 'node:http'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { linesOf, rootDirectory, run, start } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

describe('logloom demo', () => {
  it('switches the log and kills a node without errors, and deletes its data', async () => {
    const { code, stdout } = await run(
      ['demo', '--for', '1s', '--linger', '1s', '--port', '0', '--format', 'json'],
      // Settings that are meant for a real broker must not reach the demo's.
      { env: { LOGLOOM_LOGLET: 'nonsense', TMPDIR: temporaryDirectory() } },
    )
    const events = linesOf(stdout).map(line => JSON.parse(line) as { event: string; data: string })
    expect(events).toMatchObject([
      { event: 'ready' },
      { event: 'advised', spec: 'native' },
      { event: 'switching' },
      { event: 'measured', from: 'native', to: 'striped:4:native' },
      { event: 'killing', node: 'n3' },
      { event: 'killed', lost: 0, readBack: expect.toSatisfy((count: number) => count > 0) },
      { event: 'restarted', node: 'n3' },
      { event: 'verified' },
      { event: 'lingering' },
      { event: 'verified' },
    ])
    expect(events.at(-1)).toEqual({
      event: 'verified',
      acked: expect.toSatisfy((acked: number) => acked > 0),
      lost: 0,
      duplicated: 0,
      reordered: 0,
      errors: 0,
      unread: expect.any(Number),
      expired: 0,
      redelivered: 0,
    })
    expect([code, existsSync(events[0]?.data ?? '.')]).toEqual([0, false])
  })

  it('switches back and kills the node again with --repeat', async () => {
    const demo = start(['demo', '--for', '1s', '--repeat', '--port', '0', '--format', 'json'], {
      env: { TMPDIR: temporaryDirectory() },
    })
    await demo.until(stdout => stdout.match(/"verified"/g)?.length === 2)
    demo.child.kill('SIGINT')
    const { code, stdout } = await demo.exited
    const round = [
      { event: 'advised' },
      { event: 'switching', spec: 'striped:4:native' },
      { event: 'measured', from: 'native', to: 'striped:4:native' },
      { event: 'killing' },
      { event: 'killed' },
      { event: 'restarted' },
      { event: 'verified', lost: 0, duplicated: 0, reordered: 0, errors: 0 },
    ]
    const expected = [
      { event: 'ready' },
      ...round,
      { event: 'switching', spec: 'native' },
      ...round,
    ]
    const events = linesOf(stdout).map(line => JSON.parse(line) as unknown)
    expect(events.slice(0, expected.length)).toMatchObject(expected)
    expect(code).toBe(0)
  })

  it('serves Prometheus with the command of the Compose file, and cleans up after Ctrl-C', async () => {
    const read = (path: string): string =>
      readFileSync(join(rootDirectory, 'grafana', path), 'utf8')
    const command = /^ +command: (.*)$/m.exec(read('docker-compose.yml'))?.[1] ?? ''
    const target = /targets: \['(.*?)'/.exec(read('prometheus/prometheus.yml'))?.[1] ?? ''
    const demo = start([...command.split(' '), '--host', '127.0.0.1', '--port', '0'], {
      env: { TMPDIR: temporaryDirectory() },
    })
    await demo.until(stdout => stdout.includes('Ctrl-C'))
    const [, url = '', data = ''] = /Console +(\S+)\n.* data in (.*)/.exec(demo.stdout()) ?? []
    const statusOf = (path: string, host: string): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        get(new URL(path, url), { headers: { host } }, response =>
          resolve(response.resume().statusCode),
        ).on('error', reject)
      })
    expect(await statusOf('/metrics', target)).toBe(200)
    expect(await statusOf('/console/', 'localhost:5640')).toBe(200)
    expect(await statusOf('/metrics', 'other:5640')).toBe(421)
    expect(existsSync(data)).toBe(true)
    demo.child.kill('SIGINT')
    const { code, stdout } = await demo.exited
    expect(stdout).toContain('0 lost, 0 duplicated, 0 reordered, 0 client errors')
    expect([code, existsSync(data)]).toEqual([0, false])
  })

  it('leaves no node running after kill -9', async () => {
    const demo = start(['demo', '--port', '0', '--format', 'json'], {
      env: { TMPDIR: temporaryDirectory() },
    })
    await demo.until(stdout => stdout.endsWith('\n'))
    const { urls, data } = JSON.parse(demo.stdout()) as { urls: readonly string[]; data: string }
    onTestFinished(() => rmSync(data, { recursive: true, force: true }))
    const statuses = async (): Promise<readonly string[]> => {
      const requests = urls.map(url => fetch(`${url.replace('ws', 'http')}/health`))
      return (await Promise.allSettled(requests)).map(({ status }) => status)
    }
    expect(await statuses()).toEqual(Array(3).fill('fulfilled'))
    demo.child.kill('SIGKILL')
    await expect.poll(statuses).toEqual(Array(3).fill('rejected'))
  })

  it('fails if an explicit port is in use', async () => {
    const server = createServer()
    await new Promise<void>(resolve => void server.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => void server.close())
    const { port } = server.address() as { port: number }
    const { code, stderr } = await run(['demo', '--port', String(port)])
    expect([code, stderr]).toEqual([1, expect.stringContaining('PORT_IN_USE')])
  })
})
