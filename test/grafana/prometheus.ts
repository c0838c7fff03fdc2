// A private Prometheus server for tests.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { freePort } from '../harness/free-port.ts'
import { rootDirectory } from '../repo/sources.ts'

export const hasPrometheus =
  spawnSync('prometheus', ['--version']).status === 0 &&
  spawnSync('promtool', ['--version']).status === 0
if (!hasPrometheus && process.env.CI === 'true')
  throw new Error('CI must have Prometheus: apt-get install prometheus')

export const rulesPath = join(rootDirectory, 'grafana/prometheus/rules.yml')

/**
 * Retries an assertion until the scrape that satisfies it has happened. Instant queries always need this: a scrape that
 * takes over a second fails, which makes the target's series stale until the next one.
 */
export function eventually<T>(
  probe: () => Promise<T>,
  options = { timeout: 45_000, interval: 100 },
): ReturnType<typeof expect.poll<Promise<T>>> {
  return expect.poll(probe, options)
}

export interface Sample {
  readonly metric: Readonly<Record<string, string>>
  readonly value: readonly [number, string]
}

export interface Series extends Pick<Sample, 'metric'> {
  readonly values: readonly Sample['value'][]
}

export class Prometheus {
  private readonly child: ChildProcess
  private readonly url: string

  private constructor(child: ChildProcess, url: string) {
    this.child = child
    this.url = url
  }

  /**
   * Scrapes each job's `host:port` targets with the manual's configuration. `self` is this server's address. A `fast`
   * server scrapes and evaluates its rules every second instead.
   */
  static async start(
    directory: string,
    jobs: (self: string) => Readonly<Record<string, readonly string[]>>,
    pace: 'fast' | 'manual' = 'fast',
  ): Promise<Prometheus> {
    await mkdir(directory, { recursive: true })
    const port = await freePort()
    let config = await manualConfig(jobs(`127.0.0.1:${port}`))
    if (pace === 'fast')
      config = `global: { evaluation_interval: 1s }\n${config.replaceAll(/(?<=scrape_interval: )\w+/g, '1s')}`
    await writeFile(join(directory, 'prometheus.yml'), config)
    await copyFile(rulesPath, join(directory, 'rules.yml'))
    const child = spawn(
      'prometheus',
      [
        `--config.file=${join(directory, 'prometheus.yml')}`,
        `--storage.tsdb.path=${join(directory, 'data')}`,
        `--web.listen-address=127.0.0.1:${port}`,
        '--log.level=error',
      ],
      { stdio: ['ignore', 'ignore', 'inherit'] },
    )
    const prometheus = new Prometheus(child, `http://127.0.0.1:${port}`)
    await prometheus.ready()
    return prometheus
  }

  /** Runs an instant query. @throws Prometheus's error for an invalid expression */
  async query(expr: string, atMs = Date.now()): Promise<readonly Sample[]> {
    return (await this.get<{ result: Sample[] }>('query', { query: expr, time: seconds(atMs) }))
      .result
  }

  /** Runs a range query up to now. */
  async range(expr: string, sinceMs: number, stepMs: number): Promise<readonly Series[]> {
    const range = { start: seconds(sinceMs), end: seconds(Date.now()), step: seconds(stepMs) }
    const { result } = await this.get<{ result: Series[] }>('query_range', {
      query: expr,
      ...range,
    })
    return result
  }

  /** The rules whose last evaluation has failed, or that have had none. */
  async failedRules(): Promise<readonly object[]> {
    const { groups } = await this.get<{ groups: { rules: { health: string }[] }[] }>('rules', {})
    return groups.flatMap(({ rules }) => rules.filter(({ health }) => health !== 'ok'))
  }

  labelValues(label: string, series: string): Promise<readonly string[]> {
    return this.get(`label/${label}/values`, { 'match[]': series })
  }

  async close(): Promise<void> {
    const ended = new Promise(resolve => this.child.once('exit', resolve))
    this.child.kill('SIGTERM')
    await ended
  }

  private async get<T>(path: string, params: Record<string, string>): Promise<T> {
    const reply = await fetch(
      `${this.url}/api/v1/${path}?${new URLSearchParams(params).toString()}`,
    )
    const { error, data } = (await reply.json()) as { readonly error?: string; readonly data: T }
    if (error !== undefined) throw new Error(`${Object.values(params)[0]}: ${error}`)
    return data
  }

  private async ready(): Promise<void> {
    for (;;) {
      if (this.child.exitCode !== null) throw new Error('prometheus ended at once')
      const reply = await fetch(`${this.url}/-/ready`).catch(() => undefined)
      if (reply?.ok === true) return
      await sleep(50)
    }
  }
}

/** The sample in the manual, without TLS, and with a copy of its job for each of `jobs`. */
async function manualConfig(jobs: Readonly<Record<string, readonly string[]>>): Promise<string> {
  const page = await readFile(join(rootDirectory, 'docs/operate/monitor.md'), 'utf8')
  const [, head, job] = /```yaml\n(.*?scrape_configs:\n)(.*?) *# Only with TLS/s.exec(page) ?? []
  if (head === undefined || job === undefined) throw new Error('the manual has no scrape job')
  const copies = Object.entries(jobs).map(([name, targets]) =>
    job.replace(/(?<=job_name: ).*/, name).replace(/(?<=targets: ).*/, JSON.stringify(targets)),
  )
  return head + copies.join('')
}

function seconds(ms: number): string {
  return String(ms / 1000)
}
