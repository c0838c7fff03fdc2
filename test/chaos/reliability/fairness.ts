// Fairness: one principal saturates the broker with 100 connections while another sends a light load. The light load is
// first measured alone as a baseline.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../client/index.ts'
import { encodeBatch, LogloomError, openSocket, RequestChannel } from '../../../wire/index.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { latencyOf } from '../../support/measure.ts'
import { slowDisk, slowLog } from '../../support/slow-disk.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type Suite, suiteMain } from './suite.ts'

const greedyConnections = 100
const greedyInFlight = 8
const modestEveryMs = 20
const batch = encodeBatch([{ value: 'x'.repeat(4000) }], { now: Date.now() })

export const run: Suite = ({ form, seconds = form === 'short' ? 3 : 60 }) =>
  withDirectory(async directory => {
    const begun = performance.now()
    const data = join(directory, 'data')
    const broker = await startBrokerProcess({
      data,
      wrapper: slowDisk,
      args: ['--authentication=required', ...slowLog],
    })
    const token = readFileSync(join(data, 'admin.token'), 'utf8').trim()
    const client = await connect(broker.url, { token })
    const admin = client.admin()
    const connectAs = async (name: string, count: number): Promise<readonly RequestChannel[]> => {
      const key = await admin.createToken({ principal: `User:${name}` })
      await admin.createTopic({ topic: name })
      await admin.createAcls([
        { principal: `User:${name}`, resource: 'topic', name, operation: 'write' },
      ])
      const channels: RequestChannel[] = []
      for (let i = 0; i < count; i++) {
        const channel = new RequestChannel(await openSocket(broker.url))
        await channel.request('hello', { protocol: 1, client: name, auth: { token: key.token } })
        channels.push(channel)
      }
      return channels
    }
    const [modest] = await connectAs('modest', 1)
    const greedy = await connectAs('greedy', greedyConnections)
    /** Sends at a constant rate, regardless of the responses. */
    const lightLoad = async (): Promise<{ latencies: number[]; refused: number }> => {
      const latencies: number[] = []
      let refused = 0
      const pending: Promise<void>[] = []
      for (const until = performance.now() + seconds * 1000; performance.now() < until; ) {
        const sent = performance.now()
        pending.push(
          (modest as RequestChannel)
            .request('produce', { topic: 'modest', partition: 0, batch })
            .then(
              () => void latencies.push(performance.now() - sent),
              () => void refused++,
            ),
        )
        await sleep(modestEveryMs)
      }
      await Promise.all(pending)
      return { latencies, refused }
    }
    await lightLoad()
    const alone = await lightLoad()
    let acked = 0
    let refused = 0
    const over = new AbortController()
    const greed = Promise.all(
      greedy.flatMap(channel =>
        Array.from({ length: greedyInFlight }, async () => {
          while (!over.signal.aborted)
            try {
              await channel.request('produce', { topic: 'greedy', partition: 0, batch })
              acked++
            } catch (error) {
              if (!(error instanceof LogloomError) || error.code !== 'THROTTLED') return
              refused++
              // Back off for less time than the broker requests.
              await sleep(50)
            }
        }),
      ),
    )
    // Let the greedy principal saturate the broker.
    await sleep(2000)
    const contended = await lightLoad()
    over.abort()
    await greed
    for (const channel of [...greedy, modest]) channel?.close()
    await client.close()
    const exit = await broker.kill('SIGTERM')
    const usual = latencyOf(alone.latencies)
    const crowded = latencyOf(contended.latencies)
    const sent = contended.latencies.length + contended.refused
    const counts = {
      modestSent: sent,
      modestAcked: contended.latencies.length,
      modestRefused: contended.refused,
      greedyAcked: acked,
      greedyRefused: refused,
    }
    const figures = {
      modestShare: Number((contended.latencies.length / sent).toFixed(3)),
      modestAloneP50Ms: usual.p50Ms,
      modestAloneP99Ms: usual.p99Ms,
      modestP50Ms: crowded.p50Ms,
      modestP99Ms: crowded.p99Ms,
    }
    const wrong = [
      refused === 0 && 'the greedy principal was never throttled, so there was no overload',
      figures.modestShare < (form === 'short' ? 0.9 : 0.99) &&
        `${contended.refused} of ${sent} requests of the light load were rejected`,
      exit !== 0 && `exit code ${exit}`,
    ].filter(Boolean)
    return {
      name: 'fairness',
      command: `node dist/test/chaos/reliability/fairness.js${form === 'short' ? ' --short' : ''} --seconds ${seconds}`,
      seconds: Math.round((performance.now() - begun) / 1000),
      counts,
      figures,
      passed: wrong.length === 0,
      ...(wrong.length === 0 ? {} : { notes: wrong.join('; ') }),
    }
  })

await suiteMain(import.meta.url, run)
