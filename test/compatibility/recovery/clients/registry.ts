// A serializer that has cached its schemas' ids. No other schema may get one of them.

import assert from 'node:assert/strict'
import { isKnownToBroker } from '../oracle/checks.ts'
import type { RecoveryClient } from '../types.ts'
import { HttpClient } from './http-client.ts'

export const serializer: RecoveryClient = {
  name: 'serializer',
  kind: 'HTTP',
  covers: ['registry', 'POST /subjects/{subject}/versions'],
  start: async context => {
    const { event, name } = context
    const http = new HttpClient(context)
    const register = async (symbol: string): Promise<number> => {
      const schema = JSON.stringify({ type: 'enum', name: 'Phase', symbols: [symbol] })
      const { body } = await http.request(
        'POST',
        `/subjects/${name}-${symbol}/versions`,
        {},
        JSON.stringify({ schema }),
      )
      return (JSON.parse(body) as { id: number }).id
    }
    const ids = [await register('before')]
    return {
      advance: async () => ids.push(await register('at_risk')),
      resume: async () => {
        const id = await register('after')
        const mayReuse = !isKnownToBroker(event) || event.loses === 'everything'
        assert(mayReuse || !ids.includes(id), `the id ${id} was issued twice`)
        if (event.loses === 'nothing' || event.loses === 'tail')
          assert.equal(await register('before'), ids[0])
      },
    }
  },
}
