// A provocation causes the condition of one finding code on a real or simulated broker.

import { type FindingCode, findingCodes } from '../../../../../broker/core/host/finding-codes.ts'
import type { BrokerHealth } from '../../../../../broker/core/host/health.ts'
import { httpUrl, type Listening } from '../../../../support/metrics-page.ts'
import { until } from '../../../../support/until.ts'

/** What a broker reports while it has the finding. */
export interface Observation {
  readonly health: BrokerHealth
  readonly metrics: string
}

export type Provocation = (code: FindingCode) => Promise<Observation>
export type Provocations = Partial<Record<FindingCode, Provocation>>

export function seriesName(code: FindingCode): string {
  return `logloom_health_finding{code="${code}",level="${findingCodes[code].level}"}`
}

export function hasFinding({ findings }: BrokerHealth, code: FindingCode): boolean {
  return findings.some(found => found.code === code)
}

/** `provoke` returns the broker that must report the finding in `/health` and `/metrics`. */
export function overHttp(
  provoke: () => Promise<Listening & { readonly token?: string }>,
): Provocation {
  return async code => {
    const broker = await provoke()
    const headers = broker.token === undefined ? {} : { authorization: `Bearer ${broker.token}` }
    const get = (path: string): Promise<Response> => fetch(httpUrl(broker, path), { headers })
    return until(async () => {
      const health = (await (await get('/health')).json()) as BrokerHealth
      return hasFinding(health, code) && { health, metrics: await (await get('/metrics')).text() }
    })
  }
}
