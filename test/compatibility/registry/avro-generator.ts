// Generates versions of an Avro schema. Each decision has its own seed, so changing a few gives a similar schema.
// Names come from small pools, which produces recursion, duplicates and undefined types.

import { FuzzRandom } from '../../support/fuzz/random.ts'

const primitives = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string']
const typeNames = 'ABCDEFGHIJKL'.split('')
const defaults = [null, true, 1, 2 ** 31, 1.5, 'X', 'NaN', '', [], [1], ['X'], {}, { a: 1 }]
const wrongValues = [undefined, null, 7, -1, 1.5, '', '9a', 'a-b', 'int', 'x..A', [], [7], {}, [[]]]

/** The schema for `seed`, with about one decision in 30 changed by `noise`. */
export function generateAvro(seed: number, noise?: FuzzRandom): string {
  const defined: string[] = []
  let uses = 0
  const hasNamespaces = seed % 2 === 0
  const fork = (parent: FuzzRandom): FuzzRandom => {
    const own = parent.u32()
    return new FuzzRandom(noise?.oneIn(30) ? noise.u32() : own)
  }
  const sometimes = <T>(parent: FuzzRandom, n: number, values: readonly T[]): T | undefined => {
    const random = fork(parent)
    return random.oneIn(n) ? random.pick(values) : undefined
  }
  const some = <T>(parent: FuzzRandom, values: readonly T[]): T[] =>
    values.filter(() => fork(parent).oneIn(2))
  const damaged = (json: object): object =>
    noise?.oneIn(40) ? { ...json, [noise.pick(Object.keys(json))]: noise.pick(wrongValues) } : json

  function named(random: FuzzRandom, type: string, more: () => object): object {
    let name = fork(random).pick(typeNames)
    // Java confuses a type without a namespace with one of the same name in the enclosing namespace.
    if (hasNamespaces) while (defined.some(each => each.split('.').at(-1) === name)) name += '_'
    const namespace = hasNamespaces ? sometimes(random, 2, ['x', 'x.y', '']) : undefined
    defined.push(namespace ? `${namespace}.${name}` : name)
    const aliases = sometimes(random, 3, [typeNames.slice(0, 6), ['x.A', 'x.B', '.C']])
    return damaged({ name, doc: sometimes(random, 5, ['é']), namespace, aliases, type, ...more() })
  }

  function field(random: FuzzRandom, name: string, depth: number): object {
    const usesBefore = uses
    const type = generate(fork(random), depth + 1)
    // Java checks the default of a recursive type before the type is complete.
    const candidates = uses === usesBefore ? defaults : [null, 1]
    const fitting = {
      null: null,
      boolean: true,
      bytes: 'X',
      string: 'X',
      int: 1,
      long: 1,
      double: 1.5,
    }
    const last = [type].flat().at(-1) as keyof typeof fitting
    return damaged({
      type,
      name,
      default: sometimes(random, 20, candidates) ?? sometimes(random, 2, [fitting[last]]),
      // Java finds a field with its own name as an alias ambiguous, even against the same schema.
      aliases: sometimes(random, 8, [['a'], ['b'], ['z', 'c']])?.filter(each => each !== name),
      order: sometimes(random, 10, ['ignore', 'DESCENDING', 'ascending']),
      custom: sometimes(random, 10, defaults),
    })
  }

  function generate(random: FuzzRandom, depth: number, isBranch = false): unknown {
    const kind = depth === 0 && !random.oneIn(4) ? 9 : random.below(depth > 2 ? 5 : 10)
    if (kind < 2) return fork(random).pick(primitives)
    if (kind === 2)
      return damaged({
        type: fork(random).pick(primitives),
        logicalType: sometimes(random, 2, ['date', 'uuid']),
      })
    if (kind === 3) {
      uses++
      return fork(random).pick(
        defined.length > 0 && !random.oneIn(8) ? defined : [...primitives, 'A'],
      )
    }
    if (kind === 4)
      return random.oneIn(3)
        ? named(random, 'fixed', () => ({ size: fork(random).below(3) }))
        : named(random, 'enum', () => ({
            symbols: ['X', ...some(random, ['Y', 'Z'])],
            default: sometimes(random, 5, ['X', 'X', 'X', 'Y']),
          }))
    if (kind === 5) return damaged({ type: 'array', items: generate(fork(random), depth + 1) })
    if (kind === 6) return damaged({ type: 'map', values: generate(fork(random), depth + 1) })
    if (kind < 9 && !isBranch) {
      const branches = [fork(random), fork(random), fork(random)]
      return [
        ...some(random, ['null']),
        ...some(random, branches).map(each => generate(each, depth + 1, true)),
      ]
    }
    return named(random, random.oneIn(20) ? 'error' : 'record', () => {
      const fields = Array.from('abcd', name => [fork(random), name] as const)
      return { fields: some(random, fields).map(([own, name]) => field(own, name, depth)) }
    })
  }

  return JSON.stringify(generate(new FuzzRandom(seed), 0))
}
