// Random requests on a small tree, so that they often collide. Most are valid; the others have an invalid path, ACL or
// mode. They leave out what makes ZooKeeper throw an unchecked exception, such as a null ACL in a multi.

import { createHash } from 'node:crypto'
import type { FuzzRandom } from '../../../fuzz/random.ts'
import {
  type Acl,
  createModes,
  type Data,
  op,
  openAcl,
  perms,
  type Request,
  type WatchLists,
} from './requests.ts'

export interface NamedRequest extends Request {
  readonly name: keyof typeof op
  /** The call that builds it, for failure messages. */
  readonly text: string
}

export function named<N extends keyof typeof op>(
  name: N,
  ...args: Parameters<(typeof op)[N]>
): NamedRequest {
  const shown = args.map(arg => (arg as { text?: string } | null)?.text ?? toJson(arg))
  const request = (op[name] as (...values: unknown[]) => Request)(...args)
  return { ...request, name, text: `${name}(${shown.join(', ')})` }
}

export function toJson(value: unknown): string {
  return JSON.stringify(value, (_, item: unknown) => (typeof item === 'bigint' ? `${item}` : item))
}

const credentials = ['ann:secret', 'bob:pass:word', 'zoë:', 'nocolon']
const digestId = (credential: string): string =>
  `${credential.split(':')[0]}:${createHash('sha1').update(credential).digest('base64')}`

const validIds: readonly (readonly [string, string])[] = [
  ['world', 'anyone'],
  ['world', 'anyone'],
  ['auth', ''],
  ['auth', 'ignored'],
  ...credentials.map(credential => ['digest', digestId(credential)] as const),
  ['digest', 'ann:wrong'],
  ...['127.0.0.1', '127.0.0.0/8', '127.0.0.2/31', '0.0.0.0/0', '10.0.0.1', '127.0.0.1/32'].map(
    id => ['ip', id] as const,
  ),
]
const invalidIds: readonly (readonly [string, string])[] = [
  ['world', 'nobody'],
  ['world', ''],
  ['unknown', 'x'],
  ['', ''],
  ['super', ''],
  ...['ann', 'a:b:c', 'ann:', ''].map(id => ['digest', id] as const),
  ...['localhost', '1.2.3', '1.2.3.256', '1.2.3.4/33', '1.2.3.4/', ''].map(
    id => ['ip', id] as const,
  ),
]

/** Valid names that sort next to `a` and its children, look like something special, or are not ASCII. */
const oddNames = ['a-', 'a0', 'a.', '.a', '...', ' ', 'é', '日本', 'zookeeper', '__proto__', '\\']
const invalidNames = [
  '',
  '.',
  '..',
  '/a',
  'a/',
  './a',
  'a\0',
  '\u0001',
  '\u007f',
  '\u009f',
  '\ue000',
  '\ufff0',
]
const systemPaths = ['/', '/zookeeper', '/zookeeper/config', '/zookeeper/quota']

export class RequestGenerator {
  /** Paths that have been created, which is the only way to hit sequential nodes. The caller adds them. */
  readonly created: string[] = []
  readonly #random: FuzzRandom
  readonly #base: string

  /** Most paths are below `base`. */
  constructor(random: FuzzRandom, base: string) {
    this.#random = random
    this.#base = base
  }

  next(): NamedRequest {
    const random = this.#random
    const path = this.#path()
    const watch = random.oneIn(2)
    const some = (one: () => NamedRequest): NamedRequest[] =>
      Array.from({ length: random.below(5) }, one)
    return random.pick([
      ...Array.from({ length: 4 }, () => () => this.#create(false)),
      () => named('delete', path, this.#version()),
      () => named('delete', path, -1),
      () => named('setData', path, this.#data(), this.#version()),
      () => named('setData', path, this.#data(), -1),
      // Later sequences need the system nodes, so those always keep an entry that lets everyone in.
      () =>
        named('setAcl', path, systemPaths.includes(path) ? openAcl : this.#acl(), this.#version()),
      () => named('multi', ...some(() => this.#multiWrite())),
      () => named('multi', ...some(() => this.#multiWrite())),
      () =>
        named(
          'multiRead',
          ...some(() =>
            named(random.pick(['getData', 'getChildren']), this.#path(), random.oneIn(4)),
          ),
        ),
      () => named('exists', path, watch),
      () => named('getData', path, watch),
      () => named('getChildren', path, watch),
      () => named('getChildren2', path, watch),
      () => named('getAcl', path),
      () => named(random.pick(['sync', 'getAllChildrenNumber', 'getEphemerals']), path),
      () => named('addWatch', path, random.below(2)),
      () => named(random.pick(['checkWatches', 'removeWatches']), path, 1 + random.below(5)),
      () => named(random.pick(['checkWatches', 'removeWatches']), path, 3),
    ])()
  }

  /** An auth request; an unknown scheme closes the connection. */
  auth(): NamedRequest {
    const random = this.#random
    const scheme = random.oneIn(6) ? random.pick(['ip', 'unknown', 'world']) : 'digest'
    return named('auth', scheme, random.pick(credentials))
  }

  watchLists(): WatchLists {
    const paths = (max: number): string[] => [
      ...new Set(Array.from({ length: this.#random.below(max + 1) }, () => this.#path())),
    ]
    return {
      data: paths(4),
      exists: paths(4),
      children: paths(4),
      persistent: paths(1),
      recursive: paths(1),
    }
  }

  #multiWrite(): NamedRequest {
    const path = this.#path()
    return this.#random.pick([
      () => this.#create(true),
      () => this.#create(true),
      () => named('delete', path, this.#version()),
      () => named('setData', path, this.#data(), this.#version()),
      () => named('check', path, this.#version()),
    ])()
  }

  #create(isInMulti: boolean): NamedRequest {
    const random = this.#random
    const path = random.oneIn(3) ? this.#childOf(this.#path()) : this.#freshPath()
    // Only here, because ZooKeeper garbles characters above U+FFFF when it sends a path back.
    if (random.oneIn(100)) return named('create', `${path}😀`)
    const acl = random.oneIn(4) ? { acl: this.#acl() ?? (isInMulti ? [] : null) } : {}
    if (random.oneIn(8)) return named('createContainer', path, this.#data(), acl)
    const { persistent, ephemeral, sequential, ephemeralSequential } = createModes
    const mode =
      !isInMulti && random.oneIn(40)
        ? random.pick([-1, 5, 6, 7])
        : random.pick([
            persistent,
            persistent,
            persistent,
            ephemeral,
            sequential,
            ephemeralSequential,
          ])
    return named(random.pick(['create', 'create2']), path, this.#data(), { mode, ...acl })
  }

  #path(): string {
    const random = this.#random
    if (random.oneIn(12)) return random.pick(systemPaths)
    if (random.oneIn(8)) return this.#base
    if (this.created.length > 0 && !random.oneIn(3)) return random.pick(this.created.slice(-12))
    return this.#freshPath()
  }

  #freshPath(): string {
    const random = this.#random
    if (random.oneIn(60)) return random.pick(['a', 'a/b', `${this.#base.slice(1)}/a`, '//'])
    const child = this.#childOf(this.#base)
    return random.oneIn(3) ? this.#childOf(child) : child
  }

  #childOf(parent: string): string {
    const random = this.#random
    const names = random.oneIn(16) ? invalidNames : random.oneIn(5) ? oddNames : ['a', 'b', 'c']
    return `${parent === '/' ? '' : parent}/${random.pick(names)}`
  }

  #data(): Data {
    if (this.#random.oneIn(5)) return `${this.#random.u32()}é`.repeat(this.#random.size(250))
    return this.#random.pick([null, '', 'x', '\0', `value ${this.#random.below(100)}`])
  }

  #version(): number {
    return this.#random.pick([-1, -1, -1, 0, 0, 0, 1, 1, 2, -2])
  }

  #acl(): Acl[] | null {
    const random = this.#random
    if (random.oneIn(20)) return random.pick([null, []])
    // kazoo sends an empty id as null. ZooKeeper throws if it compares such an entry with another.
    if (random.oneIn(20)) return [{ perms: perms.all, scheme: 'auth', id: null }]
    const acl = Array.from({ length: 1 + random.below(3) }, () => {
      const [scheme, id] = random.pick(random.oneIn(10) ? invalidIds : validIds)
      return { perms: random.oneIn(3) ? perms.all : random.below(32), scheme, id }
    })
    return random.oneIn(6) ? [...acl, random.pick(acl)] : acl
  }
}
