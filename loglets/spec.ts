// Loglet specs (architecture.md 4.4), as the operator types them and the chain stores them.
//
//   SPEC := striped:auto:LEAF  |  striped:N[,key=value]*:SPEC  |  LEAF
//   LEAF := NAME[,key=value]*  |  SCHEME://REST
//
// The parser is pure and checks only the grammar and its limits; the registry knows which kinds exist. Every error
// quotes the invalid text and says what to write instead.

import { LogletSpecError } from './contract.ts'

export type LogletSpec = StripedSpec | LeafSpec

/** `N` instances of `inner`, interleaved. */
export interface StripedSpec {
  readonly kind: 'striped'
  readonly stripes: number
  /** `striped:auto`: the stripe count is chosen for each segment, and `stripes` is 1 until {@link withLeaves}. */
  readonly isAuto?: true
  readonly options: Readonly<Record<string, string>>
  readonly inner: LogletSpec
}

/** One loglet of one provider. `address` is the `REST` of `SCHEME://REST`. */
export interface LeafSpec {
  readonly kind: string
  readonly options: Readonly<Record<string, string>>
  readonly address?: string
}

/** Most stripes on one level, and most leaves in total. */
export const stripesMax = 64
const specLengthMax = 1024
/** Most nested levels of `striped`; keeps the leaf ids short. */
const levelsMax = 6
const stripedExample = 'for example striped:2:file, or striped:2:native in a cluster'

export const namePattern = /^[a-z][a-z0-9-]{0,31}$/
const keyPattern = /^[a-z][a-z0-9.-]{0,63}$/

export const isStriped = (spec: LogletSpec): spec is StripedSpec => 'inner' in spec

export const isAuto = (spec: LogletSpec): spec is StripedSpec & { readonly isAuto: true } =>
  isStriped(spec) && spec.isAuto === true

/** @throws {LogletSpecError} */
export function parseSpec(text: string): LogletSpec {
  if (text.length === 0) throw new LogletSpecError(`the spec is empty: use ${stripedExample}`)
  if (text.length > specLengthMax)
    throw new LogletSpecError(
      `the spec has ${text.length} characters, the limit is ${specLengthMax}`,
    )
  const spec = parseLevel(text, text)
  const levels = levelsOf(spec)
  if (levels > levelsMax)
    throw new LogletSpecError(
      `${quote(text)} has ${levels} levels of striped, the limit is ${levelsMax}: use fewer levels`,
    )
  const leaves = leavesOf(spec)
  if (leaves > stripesMax)
    throw new LogletSpecError(
      `${quote(text)} has ${leaves} leaves in total, the limit is ${stripesMax}: use fewer stripes`,
    )
  return spec
}

/** The canonical text; `parseSpec(formatSpec(s))` equals `s`. */
export function formatSpec(spec: LogletSpec): string {
  if (isAuto(spec)) return `striped:auto:${formatSpec(spec.inner)}`
  if (isStriped(spec))
    return `striped:${spec.stripes}${formatOptions(spec.options)}:${formatSpec(spec.inner)}`
  if (spec.address !== undefined) return `${spec.kind}://${spec.address}`
  return spec.kind + formatOptions(spec.options)
}

/** Number of leaf loglets. */
export function leavesOf(spec: LogletSpec): number {
  return isStriped(spec) ? spec.stripes * leavesOf(spec.inner) : 1
}

/** The layout of a loglet that was placed on `leaves` leaves. A single stripe of `striped:auto` is not striped. */
export function withLeaves(spec: LogletSpec, leaves = 1): LogletSpec {
  if (!isAuto(spec)) return spec
  return leaves === 1 ? spec.inner : { ...spec, stripes: leaves }
}

/** The spec without its `striped` levels: all its leaves are identical. */
export function leafOf(spec: LogletSpec): LeafSpec {
  return isStriped(spec) ? leafOf(spec.inner) : spec
}

/** The kind of the leaves of a valid spec: `file` for `striped:2:file`. */
export function leafKindOf(text: string): string {
  return /^(?:striped:[^:]*:)*([^:,]*)/.exec(text)?.[1] ?? text
}

/** Masks what looks like a secret: `USER:PASSWORD@`, and options such as `password=`. The spec may be invalid. */
export function redactSpec(text: string): string {
  if (text.length > specLengthMax) return `a spec of ${text.length} characters`
  return text
    .replace(/(:\/\/[^:/?]*:)(?!\d+[/,?]).*@/s, '$1***@')
    .replace(/((?:passw(?:or)?d|secret|token|(?:access|api|secret).?key)=)[^&]+/gi, '$1***')
}

function levelsOf(spec: LogletSpec): number {
  return isStriped(spec) ? 1 + levelsOf(spec.inner) : 0
}

function parseLevel(text: string, fullText: string): LogletSpec {
  const scheme = /^([a-z][a-z0-9+.-]*):\/\/(.*)$/s.exec(text)
  if (scheme !== null)
    return { kind: scheme[1] as string, options: {}, address: scheme[2] as string }
  const colon = text.indexOf(':')
  const head = colon < 0 ? text : text.slice(0, colon)
  if (head === 'striped') return parseStriped(text, fullText)
  if (colon >= 0)
    throw new LogletSpecError(
      `"${head}" in ${quote(fullText)} cannot be followed by ":": only striped can (striped:N:SPEC), ` +
        `and values cannot contain ":" or ","`,
    )
  const [name, ...options] = text.split(',')
  return { kind: checkName(name as string, fullText), options: parseOptions(options, fullText) }
}

function parseStriped(text: string, fullText: string): StripedSpec {
  const match = /^striped:([^:]*):(.*)$/s.exec(text)
  if (match === null)
    throw new LogletSpecError(
      `${quote(fullText)} does not say what to stripe: write striped:N:SPEC, ${stripedExample}`,
    )
  const [count, ...options] = (match[1] as string).split(',')
  if (count === 'auto') {
    const inner = parseLevel(match[2] as string, fullText)
    if (text !== fullText || options.length > 0 || isStriped(inner))
      throw new LogletSpecError(
        `striped:auto in ${quote(fullText)} has no options and cannot be nested: ` +
          `write striped:auto:file, or striped:auto:native in a cluster`,
      )
    return { kind: 'striped', stripes: 1, isAuto: true, options: {}, inner }
  }
  if (!/^[0-9]{1,4}$/.test(count as string))
    throw new LogletSpecError(
      `"${count}" in ${quote(fullText)} is not a valid stripe count: use 1 to ${stripesMax} or auto, ${stripedExample}`,
    )
  const stripes = Number(count)
  if (stripes < 1 || stripes > stripesMax)
    throw new LogletSpecError(`${stripes} stripes in ${quote(fullText)}: use 1 to ${stripesMax}`)
  const inner = parseLevel(match[2] as string, fullText)
  return { kind: 'striped', stripes, options: parseOptions(options, fullText), inner }
}

function checkName(name: string, fullText: string): string {
  if (name === 'striped')
    throw new LogletSpecError(`${quote(fullText)}: write striped:N:SPEC, ${stripedExample}`)
  if (!namePattern.test(name))
    throw new LogletSpecError(
      `"${name}" in ${quote(fullText)} is not a valid loglet name: ` +
        `use 1 to 32 characters from a-z 0-9 -, starting with a letter`,
    )
  return name
}

function parseOptions(pairs: readonly string[], fullText: string): Record<string, string> {
  const options: Record<string, string> = {}
  for (const pair of pairs) {
    const equals = pair.indexOf('=')
    const key = pair.slice(0, Math.max(equals, 0))
    const value = pair.slice(equals + 1)
    if (equals < 0 || !keyPattern.test(key) || value.length === 0)
      throw new LogletSpecError(
        `"${pair}" in ${quote(fullText)} is not an option: write key=value after a comma, without spaces`,
      )
    if (/\s/.test(value))
      throw new LogletSpecError(
        `the value of ${key} in ${quote(fullText)} contains a space: remove it`,
      )
    if (Object.hasOwn(options, key))
      throw new LogletSpecError(`${key} appears twice in ${quote(fullText)}: specify it once`)
    options[key] = value
  }
  return options
}

function formatOptions(options: Readonly<Record<string, string>>): string {
  return Object.entries(options)
    .map(([key, value]) => `,${key}=${value}`)
    .join('')
}

function quote(text: string): string {
  return `"${text.length > 80 ? `${text.slice(0, 80)}…` : text}"`
}
