// Parses the options in `.proto` text, and interprets them through Protobuf's text format.

import { isUtf8 } from 'node:buffer'
import {
  create,
  type DescMessage,
  isFieldSet,
  type Message,
  mergeFromBinary,
  type Registry,
  toBinary,
} from '@bufbuild/protobuf'
import { fromText } from '@bufbuild/protobuf/txtpb'
import {
  UninterpretedOptionSchema as OptionSchema,
  type UninterpretedOption,
} from '@bufbuild/protobuf/wkt'
import { escapeLiteral, integerOf, isIdentifier, type ProtoTokens } from './proto-tokens.ts'

/** `FileOptions`, `FieldOptions` and so on. */
export type Options = Message & { uninterpretedOption: UninterpretedOption[] }

/** Parses `name = value`. */
export function parseOption(tokens: ProtoTokens): UninterpretedOption {
  const name: { namePart: string; isExtension: boolean }[] = []
  do {
    const isExtension = tokens.accept('(')
    name.push({ namePart: isExtension ? tokens.name() : tokens.identifier(), isExtension })
    if (isExtension) tokens.expect(')')
  } while (tokens.accept('.'))
  tokens.expect('=')
  return Object.assign(create(OptionSchema, { name }), parseValue(tokens))
}

function parseValue(tokens: ProtoTokens): Partial<UninterpretedOption> {
  if (tokens.isString) return { stringValue: tokens.bytes() }
  if (tokens.accept('{')) return { aggregateValue: parseAggregate(tokens) }
  if (isIdentifier(tokens.next)) return { identifierValue: tokens.name() }
  const isNegative = !tokens.accept('+') && tokens.accept('-')
  const integer = integerOf(tokens.next)
  const double = tokens.next === 'inf' ? Infinity : Number(tokens.next || Number.NaN)
  if (integer === undefined && Number.isNaN(double) && tokens.next !== 'nan')
    tokens.unexpected('a value')
  tokens.take()
  if (integer === undefined || integer > (isNegative ? 2n ** 63n : 2n ** 64n - 1n))
    return { doubleValue: isNegative ? -double : double }
  return isNegative ? { negativeIntValue: -integer } : { positiveIntValue: integer }
}

/** The text up to the matching brace, with uniform spacing. */
function parseAggregate(tokens: ProtoTokens): string {
  const parts: string[] = []
  for (let depth = 0; depth > 0 || tokens.next !== '}'; ) {
    if (tokens.next === '') tokens.unexpected('"}"')
    depth += Number(tokens.next === '{') - Number(tokens.next === '}')
    const isAttached = /^[-[./]$/.test(parts.at(-1) ?? '-') || /^[:,;\]./]$/.test(tokens.next)
    parts.push(isAttached ? '' : ' ', tokens.take())
  }
  tokens.take()
  return parts.join('')
}

export const optionName = ({ name }: UninterpretedOption): string =>
  name.map(({ namePart, isExtension }) => (isExtension ? `(${namePart})` : namePart)).join('.')

/** The value as `.proto` text, which is also valid in the text format. */
export function optionValue(option: UninterpretedOption): string {
  const has = (name: keyof typeof OptionSchema.field): boolean =>
    isFieldSet(option, OptionSchema.field[name])
  const bytes = Buffer.from(option.stringValue)
  if (has('stringValue')) return `"${escapeLiteral(isUtf8(bytes) ? bytes.toString() : bytes)}"`
  if (has('aggregateValue')) return `{ ${option.aggregateValue} }`
  if (has('doubleValue')) return doubleLiteral(option.doubleValue)
  return option.identifierValue || String(option.positiveIntValue + option.negativeIntValue)
}

export const doubleLiteral = (value: number): string =>
  Object.is(value, -0) ? '-0.0' : String(value).replace('Infinity', 'inf').toLowerCase()

export interface Extensions {
  readonly registry: Registry
  /** The full name of the extension that `name` stands for. */
  readonly resolve: (name: string) => string | undefined
}

/**
 * Sets the field or the extension that `option` names. An option that is not declared stays uninterpreted, since
 * Confluent's registry accepts it.
 * @throws if the value does not fit the declaration
 */
export function setOption(
  schema: DescMessage,
  options: Options,
  option: UninterpretedOption,
  extensions?: Extensions,
): void {
  const path = option.name.map(({ namePart, isExtension }, i) => {
    if (!isExtension)
      return i > 0 || schema.fields.some(({ name }) => name === namePart) ? namePart : undefined
    const name = extensions?.resolve(namePart)
    return name && `[${name}]`
  })
  if (path.includes(undefined)) {
    options.uninterpretedOption.push(option)
    return
  }
  const text = `${path.join(' { ')}: ${optionValue(option)}${' }'.repeat(path.length - 1)}`
  try {
    const parsed = fromText(schema, text, { registry: extensions?.registry })
    mergeFromBinary(schema, options, toBinary(schema, parsed))
  } catch (cause) {
    const reason = (cause as Error).message
    throw new Error(`the option ${optionName(option)} is invalid: ${reason}`, { cause })
  }
}
