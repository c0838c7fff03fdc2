// The cases: each protocol with each overload, after and before authentication, and a mix of them.

import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'
import { hundredsAtOnce, neverFinished, neverRead, slowLink } from './connection-overloads.ts'
import { type Context, type Overload } from './context.ts'
import type { DeploymentKind } from './deployment.ts'
import { mix } from './mix.ts'
import type { Protocol } from './protocol.ts'
import { cloudEvents } from './protocols/cloud-events.ts'
import { http } from './protocols/http.ts'
import { kafka } from './protocols/kafka.ts'
import { peer } from './protocols/peer.ts'
import { postgres } from './protocols/postgres.ts'
import { websocket } from './protocols/websocket.ts'
import { zookeeper } from './protocols/zookeeper.ts'
import { sendEach, sendTooLarge } from './request-overloads.ts'
import { repeatedNames, tooCostly, tooDeep, tooMany } from './shapes.ts'
import type { Trial } from './trial.ts'

export interface Case {
  /** `PROTOCOL/OVERLOAD`, with `/unauthenticated` if its clients have no token. */
  readonly name: string
  readonly deployment: DeploymentKind
  /** Whether its requests can add so much state that the next case needs a new broker. */
  readonly growsState: boolean
  run(trial: Trial): Promise<void>
}

const protocols: readonly Protocol[] = [websocket, cloudEvents, http, kafka, postgres, zookeeper]

const overloads: Readonly<Record<string, Overload>> = {
  'hundreds-at-once': hundredsAtOnce,
  'never-read': neverRead,
  'never-finished': neverFinished,
  'slow-link': slowLink,
  'too-deep': sendEach(tooDeep),
  'too-costly': sendEach(tooCostly),
  'repeated-names': sendEach(repeatedNames),
  'too-large': sendTooLarge,
  'too-many': sendEach(tooMany),
}

/** Before authentication, all operations but those of a login take the same path, so a sample of them is enough. */
const unauthenticatedOperations = 4

type OperationFilter = (name: string) => boolean

export function listCases(isSelected: OperationFilter): readonly Case[] {
  const contexts = new Map<string, Context>()
  const contextOf = async (trial: Trial, protocol: Protocol, isAuthenticated: boolean) => {
    const key = `${trial.deployment.kind} ${protocol.name} ${isAuthenticated}`
    const context =
      contexts.get(key) ?? (await createContext(trial, protocol, isAuthenticated, isSelected))
    contexts.set(key, context)
    return context
  }
  const casesOf = (list: readonly Protocol[], deployment: DeploymentKind): readonly Case[] =>
    [false, true].flatMap(isAuthenticated =>
      list.flatMap(protocol =>
        Object.entries(overloads)
          .filter(([, overload]) => isAuthenticated || overload !== slowLink)
          .map(
            ([name, overload]): Case => ({
              name: `${protocol.name}/${name}${isAuthenticated ? '' : '/unauthenticated'}`,
              deployment,
              growsState: isAuthenticated && /^too-(large|many)$/.test(name),
              run: async trial => overload(await contextOf(trial, protocol, isAuthenticated)),
            }),
          ),
      ),
    )
  const runMix = async (trial: Trial): Promise<void> => {
    const all: Context[] = []
    for (const protocol of protocols)
      all.push(await contextOf(trial, protocol, true), await contextOf(trial, protocol, false))
    await mix(trial, all)
  }
  return [
    ...casesOf(protocols, 'standalone'),
    { name: 'mix', deployment: 'standalone', growsState: false, run: runMix },
    { name: 'mix/no-authentication', deployment: 'open', growsState: false, run: runMix },
    ...casesOf([peer], 'cluster'),
  ]
}

async function createContext(
  trial: Trial,
  protocol: Protocol,
  isAuthenticated: boolean,
  isSelected: OperationFilter,
): Promise<Context> {
  const target = await trial.target()
  const all = await protocol.operations(isAuthenticated ? target : { ...target, token: undefined })
  const selected = all.filter(({ name }) => isSelected(name))
  const random = new FuzzRandom(testSeed)
  const drawn = Array.from({ length: unauthenticatedOperations }, () => random.pick(selected))
  const operations = selected.filter(
    each => isAuthenticated || each.isLogin || drawn.includes(each),
  )
  return { trial, protocol, isAuthenticated, operations }
}
