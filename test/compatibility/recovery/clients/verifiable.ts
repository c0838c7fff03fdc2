// An auditor that keeps a checkpoint of a verifiable topic. The broker never signs two histories with one origin.

import assert from 'node:assert/strict'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { checkError, isKnownToBroker, numbered, settle, waitFor } from '../oracle/checks.ts'
import { connectOptions } from '../oracle/scenarios.ts'
import type { RecoveryClient } from '../types.ts'
import { HttpClient } from './http-client.ts'

const prefix = '/topics/{topic}/partitions/{partition}'

export const auditor: RecoveryClient = {
  name: 'auditor',
  kind: 'HTTP',
  covers: ['verifiable', `GET ${prefix}/checkpoint`, `GET ${prefix}/tile/{tile}`],
  appliesTo: event => event.isUnsynced !== true,
  start: async context => {
    const { name, inspector, event, deployment } = context
    const http = new HttpClient(context)
    const get = async (path: string): Promise<string> =>
      (await http.request('GET', `/topics/${name}/partitions/0/${path}`)).body
    const isHashingStopped = async (): Promise<boolean> =>
      JSON.stringify(await (await inspector()).admin().health()).includes('proof reset')
    /** Appends two records, and returns the origin of a checkpoint that covers them. */
    const append = async (label: string): Promise<string> => {
      const client = await inspector()
      await client
        .admin()
        .createTopic(name, { ifNotExists: true, config: { 'logloom.verifiable': 'true' } })
      const acks = await client
        .producer()
        .sendBatch(numbered(label, 2).map(value => ({ topic: name, value })))
      let [origin, size] = ['', '']
      let mayReset = context.isRecovered() && event.loses !== 'nothing'
      const isSigned = async (): Promise<boolean> => {
        if (mayReset && (await isHashingStopped())) {
          mayReset = false
          context.observe('proof reset')
          // The CLI's connect timeout is too short while all other clients reconnect.
          const connection = await openConnection(deployment.directUrl, connectOptions)
          context.defer(() => connection.close())
          const discard = event.loses === 'records'
          await connection.call('resetOrigin', { topic: name, partition: 0, discard })
        }
        ;[origin = '', size = ''] = (await get('checkpoint')).split('\n')
        return acks.every(({ offset }) => offset < Number(origin.split('@')[1] ?? 0) + Number(size))
      }
      await waitFor(isSigned, () => `the checkpoint of ${origin} stays at size ${size}`)
      return origin
    }
    await append('before')
    let [origin, leaves] = ['', '']
    return {
      advance: async () => {
        origin = await append('at-risk')
        leaves = await get('tile/0/000.p/4')
      },
      resume: async () => {
        const hasForked = append('after').then(async current => {
          if (current !== origin) context.observe('new origin')
          return current === origin && (await get('tile/0/000.p/4')) !== leaves
        })
        // The tree's own hashes may have been in the lost segment.
        const error = await settle(hasForked)
        if (error?.code === 'LOG_LOST' && event.loses === 'records') checkError(context, error)
        else if (await hasForked) {
          assert(!isKnownToBroker(event), `${origin} has two histories`)
          context.observe('two histories')
        }
      },
    }
  },
}
