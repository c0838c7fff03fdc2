// The requests that use the control connection, so that they never wait behind entries (protocol.md 9.2).
//
// A control request can overtake any data that was sent before it. Neither it nor its reply may contain entries.

const controlVerbs: ReadonlySet<string> = new Set([
  'cluster.describe',
  'cluster.leave',
  'chain.changed',
  'load.usage',
  'log.create',
  'log.sequence',
  'log.committed',
  'log.seal',
  'log.tail',
  'log.trim',
  'log.inventory',
  'register.read',
  'register.prepare',
  'register.accept',
  'register.learn',
])

export function isControlVerb(verb: string): boolean {
  return controlVerbs.has(verb)
}

/** The requests that a heartbeat may carry; see heartbeat-polls.ts. Their handlers ignore who calls. */
const polledVerbs: ReadonlySet<string> = new Set(['load.samples', 'load.usage', 'log.inventory'])

export function isPolledVerb(verb: string): boolean {
  return polledVerbs.has(verb)
}
