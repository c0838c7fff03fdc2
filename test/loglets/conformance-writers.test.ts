// The rules for several writers can fail: each loglet here passes all rules for one writer, and is caught by them.

import { setImmediate } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type LogletFixture, runLogletConformance } from '../../loglets/conformance/index.ts'
import {
  type Loglet,
  LogletClosedError,
  LogletSealedError,
  LogletUnavailableError,
  position,
} from '../../loglets/contract.ts'
import { MemoryLoglet, MemoryStore } from '../../loglets/memory/memory-loglet.ts'
import { TailWatch } from '../../loglets/tail-watch.ts'

/** Replaces methods of `inner`, the last of the `opened` handles. `replica` is a handle on a second store. */
type Defect = (inner: Loglet, replica: Loglet, opened: readonly Loglet[]) => Partial<Loglet>

/** Takes a few microtasks, during which other calls overtake. */
async function delay(): Promise<void> {
  for (let i = 0; i < 20; i++) await Promise.resolve()
}

const cachedTail: Defect = inner => {
  let tail = position(0)
  return {
    append: async entry => {
      const at = await inner.append(entry)
      tail = position(at + 1)
      return at
    },
    checkTail: async signal => ({ ...(await inner.checkTail(signal)), tail }),
  }
}

const localPositions: Defect = inner => {
  let next = 0
  return { append: entry => inner.append(entry).then(() => position(next++)) }
}

/** Handles see each other's entries, but only their own seal. */
const localSeal: Defect = inner => {
  const sealed = new AbortController()
  const checkTail: Loglet['checkTail'] = async signal => ({
    ...(await inner.checkTail(signal)),
    sealed: sealed.signal.aborted,
  })
  return {
    checkTail,
    seal: async () => {
      sealed.abort()
      await inner.checkTail()
    },
    append: entry =>
      sealed.signal.aborted
        ? inner.checkTail().then(() => Promise.reject(new LogletSealedError('sealed', 'refused')))
        : inner.append(entry),
    waitTail: (beyond, signal) =>
      new Promise((resolve, reject) => {
        const wake = (): void => resolve(checkTail())
        if (sealed.signal.aborted) return wake()
        sealed.signal.addEventListener('abort', wake)
        inner.waitTail(beyond, signal).then(resolve, reject)
      }),
  }
}

/** An append checks for a seal and then writes, which only another handle's seal can come between. */
const unfencedAppend: Defect = (inner, seals) => {
  let last: Promise<unknown> = Promise.resolve()
  const inOrder = <T>(call: () => Promise<T>): Promise<T> => {
    const result = last.then(call)
    last = result.catch(() => {})
    return result
  }
  const checkTail: Loglet['checkTail'] = async signal => {
    const { sealed } = await seals.checkTail(signal)
    return { ...(await inner.checkTail(signal)), sealed }
  }
  return {
    checkTail,
    seal: () => inOrder(() => seals.seal()),
    close: () => inner.close().then(() => seals.close()),
    append: entry =>
      inOrder(async () => {
        if ((await seals.checkTail()).sealed) throw new LogletSealedError('sealed', 'refused')
        await delay()
        return inner.append(entry)
      }),
    waitTail: (beyond, signal) =>
      Promise.race([
        inner.waitTail(beyond, signal),
        seals.waitTail(beyond, signal).then(() => checkTail()),
      ]),
  }
}

/** Only the handle's own appends and seal wake its waiters. */
const localWakeUp: Defect = inner => {
  const watch = new TailWatch(0)
  const notify = async <T>(call: Promise<T>): Promise<T> => {
    const [result, { tail, sealed }] = await Promise.all([call, inner.checkTail()])
    watch.merge(tail, sealed)
    return result
  }
  return {
    append: entry => notify(inner.append(entry)),
    seal: () => notify(inner.seal()),
    waitTail: (beyond, signal) => watch.wait(beyond, signal),
    close: () => inner.close().then(() => watch.end(new LogletClosedError('closed', 'unknown'))),
  }
}

const localTrimPoint: Defect = inner => {
  let trimPoint = position(0)
  return {
    prefixTrim: async before => {
      const shared = await inner.prefixTrim(before)
      trimPoint = position(Math.max(trimPoint, Math.min(before, shared)))
      return trimPoint
    },
  }
}

const sharedConnection: Defect = (_inner, _replica, opened) => ({
  close: async () => void (await Promise.all(opened.map(each => each.close()))),
})

const storedConflict: Defect = inner => ({
  appendBelow: async (entry, limit) => {
    const at = await inner.append(entry)
    return at < limit ? at : { next: at }
  },
})

/** Writes each entry to two stores that order independently. Each handle is closer to one of them. */
const mirror: Defect = (inner, replica, opened) => {
  const [near, far] = opened.length % 2 === 1 ? [inner, replica] : [replica, inner]
  const both = <T>(call: (store: Loglet) => Promise<T>): Promise<[T, T]> =>
    Promise.all([call(near), delay().then(() => call(far))])
  return {
    append: async entry => {
      const [at, other] = await both(store => store.append(entry))
      if (at !== other) throw new LogletUnavailableError(`the stores differ: ${at} and ${other}`)
      return at
    },
    seal: async () => void (await both(store => store.seal())),
  }
}

function fixtureOf(defect: Defect): LogletFixture {
  return async () => {
    const budget = { bytesMax: Number.POSITIVE_INFINITY, used: 0 }
    const stores = [new MemoryStore(budget), new MemoryStore(budget)] as const
    const opened: Loglet[] = []
    const open = async (): Promise<Loglet> => {
      const inner = new MemoryLoglet(stores[0])
      opened.push(inner)
      const methods = defect(inner, new MemoryLoglet(stores[1]), opened)
      return new Proxy(inner, {
        get: (_, name: keyof Loglet) => {
          const member: unknown = methods[name] ?? Reflect.get(inner, name)
          return typeof member === 'function' ? member.bind(inner) : member
        },
      })
    }
    return { create: open, openAnother: open, durable: false, cleanup: async () => {} }
  }
}

type Rules = ReadonlyMap<string, (context?: object) => Promise<void>>

function rulesOf(fixture: LogletFixture, singleWriter: boolean): Rules {
  const rules = new Map<string, () => Promise<void>>()
  const api = { describe: (_: string, body: () => void) => body(), it: rules.set.bind(rules) }
  runLogletConformance('loglet', fixture, api, { singleWriter })
  return rules
}

function writerRulesOf(fixture: LogletFixture): Rules {
  const basic = rulesOf(fixture, true)
  return new Map([...rulesOf(fixture, false)].filter(([name]) => !basic.has(name)))
}

/** Runs the rules with a test runner's `context`. Returns the names of those that fail or hang. */
async function failures(rules: Rules, context?: object): Promise<readonly string[]> {
  const failed: string[] = []
  for (const [name, run] of rules) {
    const passing = run(context).then(
      () => true,
      () => false,
    )
    // These loglets use only microtasks, so a rule that is pending after them hangs.
    if (!(await Promise.race([passing, setImmediate(false)]))) failed.push(name)
  }
  return failed
}

it.each([
  ['a cached tail', cachedTail, 'reports a tail that covers'],
  ['positions that a handle assigns', localPositions, 'distinct, dense positions'],
  ['a local seal flag', localSeal, 'stops all handles'],
  ['an append that a seal does not fence', unfencedAppend, 'when seals race'],
  ['local wake-ups', localWakeUp, 'wakes waiters when another handle'],
  ['a local trim point', localTrimPoint, 'shares the trim point'],
  ['a close that affects all handles', sharedConnection, 'opened and closed'],
  ['a conflict that is stored', storedConflict, 'conditional append'],
  ['a mirror', mirror, 'distinct, dense positions'],
])('only the rules for several writers catch %s', async (_, defect, rule) => {
  const fixture = fixtureOf(defect)
  expect(await failures(rulesOf(fixture, true))).toEqual([])
  expect(await failures(writerRulesOf(fixture))).toContainEqual(expect.stringContaining(rule))
})

it('a loglet without a defect passes them', async () => {
  expect(await failures(writerRulesOf(fixtureOf(() => ({}))))).toEqual([])
})

it('reports them as skipped if the fixture opens only one handle', async () => {
  const rules = writerRulesOf(async () => {
    const { openAnother: _, ...rest } = await fixtureOf(cachedTail)()
    return rest
  })
  const skip = vi.fn()
  expect(await failures(rules, { skip })).toEqual([])
  expect(skip.mock.calls).toEqual([...rules].map(() => ['the fixture has no openAnother']))

  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  await failures(rules)
  expect(warn).toHaveBeenCalledTimes(rules.size)
})
