// A complete application in one file: named counters with a command, an operation, a route, a task and a metric.

import { finding } from '../../../../broker/core/host/health.ts'
import {
  commandOf,
  type Rows,
  type StateApplication,
} from '../../../../broker/core/state/application.ts'
import { type Outcome, rejected } from '../../../../broker/core/state/decisions.ts'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import type { Application, ApplicationOperation } from '../../../../broker/gateway/application.ts'
import { producerOf } from '../../../../broker/gateway/parse/fields.ts'
import { anyPrincipal } from '../../../../broker/service/permissions.ts'
import { proposeOrThrow } from '../../../../broker/service/propose.ts'
import { str, uint } from '../../../../wire/frames/fields.ts'

export const countMax = 1_000_000

interface Add {
  readonly name: string
  readonly by: number
}

export class CounterMachine {
  private readonly rows: Rows

  constructor(rows: Rows) {
    this.rows = rows
  }

  get(name: string): number {
    return Number(Buffer.from(this.rows.get(Buffer.from(name)) ?? []).toString())
  }

  apply({ name, by }: Add & { readonly type: string }): Outcome {
    const count = this.get(name) + by
    // Written before the check, which relies on a rejection to undo it.
    this.rows.put(Buffer.from(name), Buffer.from(String(count)))
    if (count <= countMax) return { ok: true, result: { count } }
    return rejected('LIMIT_EXCEEDED', `${name} would exceed ${countMax}`, { limit: countMax })
  }
}

export const counterState: StateApplication<CounterMachine> = {
  name: 'counter',
  prefix: 127,
  commands: { add: { code: 255, level: featureLevel } },
  open: ({ rows }) => new CounterMachine(rows),
}

const increment: ApplicationOperation<Add & { readonly producer: ReturnType<typeof producerOf> }> =
  {
    api: 'admin',
    rule: anyPrincipal,
    auditedFields: ['name', 'by'],
    parse: frame => ({
      name: str(frame, 'name').slice(0, 100),
      by: uint(frame, 'by'),
      producer: producerOf(frame),
    }),
    handle: async (context, { producer, ...add }) => {
      const command = commandOf(counterState, { type: 'add', ...add }, producer && { producer })
      return { ...(await proposeOrThrow(context, command)).result }
    },
  }

export const counter: Application = {
  state: counterState,
  start: context => {
    const { broker } = context
    const machine = broker.machineOf(counterState)
    const tick = commandOf(counterState, { type: 'add', name: 'ticks', by: 1 })
    return {
      operations: { increment },
      routes: [
        {
          method: 'GET',
          path: '/counters/{name}',
          summary: 'Read a counter',
          responseSchema: 'Count',
          run: async (http, [name = '']) => {
            await broker.fresh()
            http.json(200, JSON.stringify({ count: machine.get(name) }))
          },
        },
      ],
      schemas: { Count: { type: 'object' } },
      tasks: [
        {
          name: 'counter-tick',
          consequence: 'ticks are not counted',
          intervalMs: 10,
          run: () => proposeOrThrow(context, tick),
        },
      ],
      findings: () =>
        machine.get('alarms') > 0 ? [finding('TASK_FAILING', 'an alarm was counted')] : [],
      metrics: registry =>
        registry.scalarGauge('counter_alarms', 'Alarms', () => machine.get('alarms')),
    }
  },
}
