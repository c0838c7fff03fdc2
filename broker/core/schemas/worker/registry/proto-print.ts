// Prints a linked Protobuf file as `.proto` text, which parses to the same descriptor.
//
// Records carry the index of their message, and most serializers count the entry messages of maps. So each nested
// message keeps its position among the maps and the groups, whose fields declare messages too.

import { clone, type DescMessage } from '@bufbuild/protobuf'
import { toText } from '@bufbuild/protobuf/txtpb'
import * as wkt from '@bufbuild/protobuf/wkt'
import { floatJson } from '../json-writer.ts'
import { candidates, isType, packageScope } from '../proto-names.ts'
import { doubleLiteral, optionName, optionValue } from '../proto-options.ts'
import {
  entryName,
  enumNumberMax,
  fieldNumberMax,
  implicitEntries,
  jsonName,
  type OptionOwner,
  type Range,
  scalarTypes,
} from '../proto-text.ts'
import { escapeLiteral, isIdentifier, unescapeBytes } from '../proto-tokens.ts'
import type { LinkedFile } from './proto-link.ts'
import { hasDefault, oneofOf, scalarName } from './proto-validation.ts'

type Field = wkt.FieldDescriptorProto
type Message = wkt.DescriptorProto

export interface PrintOptions {
  /** Sorts imports, fields, enum values and ranges. */
  readonly normalize: boolean
  /**
   * Keeps a declared entry message that precedes another message. Confluent's Java serializer declares them, and its
   * deserializer does not count the entry of a `map<…>`.
   */
  readonly keepsEntries: boolean
}

/** A field, a oneof or an `extend` block. */
interface Statement {
  readonly lines: readonly string[]
  readonly fields: readonly Field[]
}

const { FieldDescriptorProto_Label: Label, FieldDescriptorProto_Type: Type } = wkt

/** A type name that starts with one of these would be read as something else. */
const keywords = new Set([
  ...scalarTypes.keys(),
  ...'group map optional required repeated stream export local'.split(' '),
  ...'message enum oneof option reserved extend extensions'.split(' '),
])

export const printProto = (file: LinkedFile, options: PrintOptions): string =>
  new Printer(file, options).printFile()

class Printer {
  private readonly linked: LinkedFile
  private readonly settings: PrintOptions
  private readonly syntax: string
  /** The message that a map or a group declares. */
  private readonly inlined = new Map<Field, Message>()
  /** The last parts of the names that are declared in a scope of the file. */
  private nestedNames: Set<string> | undefined

  constructor(linked: LinkedFile, settings: PrintOptions) {
    this.linked = linked
    this.settings = settings
    this.syntax = linked.proto.syntax || 'proto2'
  }

  printFile(): string {
    const file = this.linked.proto
    const scope = packageScope(file)
    const edition = wkt.Edition[file.edition].replace('EDITION_', '')
    const header = [
      this.syntax === 'editions' ? `edition = "${edition}";` : `syntax = "${this.syntax}";`,
    ]
    if (file.package !== '') header.push(`package ${file.package};`)
    const imports = file.dependency.map((path, i) => {
      const modifier = file.publicDependency.includes(i)
        ? 'public '
        : file.weakDependency.includes(i)
          ? 'weak '
          : ''
      return `import ${modifier}${quote(path)};`
    })
    const optionImports = file.optionDependency.map(path => `import option ${quote(path)};`)
    const sections = [
      header,
      [imports, optionImports].flatMap(lines => this.sorted([...new Set(lines)], line => line)),
      this.optionStatements(wkt.FileOptionsSchema, file),
      this.members(scope, file.messageType, file.extension),
      file.enumType.flatMap(type => this.enum(type)),
      file.service.flatMap(service => this.service(service, scope)),
    ]
    return `${paragraphs(sections).join('\n')}\n`
  }

  private messageBody(message: Message, parent: string): string[] {
    const scope = `${parent}.${message.name}`
    const inclusive = ({ start, end }: Range): Range => ({ start, end: end - 1 })
    const extensionRanges = this.sorted(message.extensionRange, ({ start }) => start).map(range => {
      const options = optionList(this.options(wkt.ExtensionRangeOptionsSchema, range))
      return `extensions ${rangeText(inclusive(range), fieldNumberMax)}${options};`
    })
    return paragraphs([
      this.optionStatements(wkt.MessageOptionsSchema, message),
      this.reserved(message.reservedRange.map(inclusive), message.reservedName, fieldNumberMax),
      this.members(scope, message.nestedType, message.extension, message),
      extensionRanges,
      message.enumType.flatMap(type => this.enum(type)),
    ])
  }

  /** The fields and the extensions, and each nested message as late as its position allows. */
  private members(
    scope: string,
    messages: readonly Message[],
    extensions: readonly Field[],
    parent?: Message,
  ): string[] {
    const fields = this.sorted(parent?.field ?? [], ({ number }) => number)
    const inlined = this.findInlined(scope, messages, [...fields, ...extensions])
    const statements: Statement[] = []
    for (const [key, group] of Map.groupBy(fields, field => oneofOf(field) ?? field)) {
      const lines = group.flatMap(field => this.field(field, scope))
      const oneof = typeof key === 'number' ? parent?.oneofDecl[key] : undefined
      const options = oneof ? this.optionStatements(wkt.OneofOptionsSchema, oneof) : []
      statements.push({
        fields: group,
        lines: oneof ? block(`oneof ${oneof.name}`, [...options, ...lines]) : lines,
      })
    }
    for (const [extendee, group] of Map.groupBy(extensions, field => field.extendee)) {
      const lines = group.flatMap(field => this.field(field, scope))
      statements.push({
        fields: group,
        lines: block(`extend ${this.typeName(extendee, scope)}`, lines),
      })
    }
    const parts: (readonly string[])[] = []
    let position = 0
    const declareMessages = (): void => {
      for (let next = messages[position]; next && !inlined.has(next); next = messages[++position])
        parts.push(block(`${visibility(next)}message ${next.name}`, this.messageBody(next, scope)))
    }
    for (const statement of statements) {
      // Some clients take the first declaration of a file as the record's type.
      if (parent === undefined) declareMessages()
      for (const field of statement.fields) {
        if (!this.inlined.has(field)) continue
        declareMessages()
        position++
      }
      parts.push(statement.lines)
    }
    declareMessages()
    return parts.flat()
  }

  private findInlined(
    scope: string,
    messages: readonly Message[],
    fields: readonly Field[],
  ): Set<Message> {
    const positions = new Map(messages.map(({ name }, i) => [`${scope}.${name}`, i]))
    const lastDeclared = messages.findLastIndex(({ options }) => !options?.mapEntry)
    const found = new Set<Message>()
    for (const field of fields) {
      const position = positions.get(field.typeName) ?? -1
      const type = messages[position]
      if (
        field.type === Type.GROUP &&
        (type?.name.toLowerCase() !== field.name || this.syntax !== 'proto2')
      )
        throw new Error(
          `${scope.slice(1)}.${field.name}: a group must be in proto2, next to a message of its name`,
        )
      if (type === undefined || found.has(type)) continue
      const isMap =
        type.options?.mapEntry === true &&
        field.label === Label.REPEATED &&
        field.extendee === '' &&
        type.name === entryName(field.name)
      const isKept =
        this.settings.keepsEntries && !implicitEntries.has(type) && position < lastDeclared
      if (field.type !== Type.GROUP && (!isMap || isKept)) continue
      this.inlined.set(field, type)
      found.add(type)
    }
    return found
  }

  private field(field: Field, scope: string): string[] {
    const hasJsonName = field.jsonName !== '' && field.jsonName !== jsonName(field.name)
    const options = [
      ...(hasDefault(field) ? [`default = ${defaultText(field)}`] : []),
      ...(hasJsonName ? [`json_name = ${quote(field.jsonName)}`] : []),
      ...this.options(wkt.FieldOptionsSchema, field),
    ]
    const tail = `= ${field.number}${optionList(options)}`
    const typeOf = (each: Field): string =>
      each.typeName ? this.typeName(each.typeName, scope) : scalarName(each)
    const inlined = this.inlined.get(field)
    if (inlined && field.type !== Type.GROUP)
      return [`map<${inlined.field.map(typeOf).join(', ')}> ${field.name} ${tail};`]
    const hasLabel =
      field.label !== Label.OPTIONAL ||
      field.proto3Optional ||
      (this.syntax === 'proto2' && oneofOf(field) === undefined)
    const label = hasLabel ? `${Label[field.label].toLowerCase()} ` : ''
    if (inlined)
      return block(`${label}group ${inlined.name} ${tail}`, this.messageBody(inlined, scope))
    return [`${label}${typeOf(field)} ${field.name} ${tail};`]
  }

  private enum(type: wkt.EnumDescriptorProto): string[] {
    // The first value is the default.
    const values = [
      ...type.value.slice(0, 1),
      ...this.sorted(type.value.slice(1), ({ number }) => number),
    ]
    return block(`${visibility(type)}enum ${type.name}`, [
      ...this.optionStatements(wkt.EnumOptionsSchema, type),
      ...this.reserved(type.reservedRange, type.reservedName, enumNumberMax),
      ...values.map(
        value =>
          `${value.name} = ${value.number}${optionList(this.options(wkt.EnumValueOptionsSchema, value))};`,
      ),
    ])
  }

  private service(service: wkt.ServiceDescriptorProto, parent: string): string[] {
    const argument = (name: string, isStream: boolean): string =>
      `(${isStream ? 'stream ' : ''}${this.typeName(name, `${parent}.${service.name}`, () => true)})`
    const methods = service.method.flatMap(method => {
      const input = argument(method.inputType, method.clientStreaming)
      const head = `rpc ${method.name}${input} returns ${argument(method.outputType, method.serverStreaming)}`
      const options = this.optionStatements(wkt.MethodOptionsSchema, method)
      return options.length === 0 ? [`${head};`] : block(head, options)
    })
    return block(`service ${service.name}`, [
      ...this.optionStatements(wkt.ServiceOptionsSchema, service),
      ...methods,
    ])
  }

  private reserved(ranges: readonly Range[], names: readonly string[], max: number): string[] {
    return [
      this.sorted(ranges, ({ start }) => start).map(range => rangeText(range, max)),
      this.sorted(names, name => name).map(name =>
        this.syntax === 'editions' && isIdentifier(name) ? name : quote(name),
      ),
    ].flatMap(items => (items.length === 0 ? [] : [`reserved ${items.join(', ')};`]))
  }

  private optionStatements(schema: DescMessage, owner: OptionOwner): string[] {
    return this.options(schema, owner).map(option => `option ${option};`)
  }

  /** Each as `name = value`. The text format has a line for each field, and indents the fields of messages. */
  private options(schema: DescMessage, { options }: OptionOwner): string[] {
    if (options === undefined) return []
    const registry = options.$unknown?.length ? this.linked.registry() : undefined
    const interpreted = Object.assign(clone(schema, options), { uninterpretedOption: [] })
    const assignments = (text: string, prefix: string): string[] =>
      (text.match(/^[^\s}].*(\n[ }].*)*/gm) ?? []).flatMap(item => {
        const [, key = '', value = ''] = /^([^\s:]+):? (.*)$/s.exec(item) ?? []
        const name =
          prefix +
          key.replace(/^\[(.*)]$/, (_, extension: string) => `(${this.extensionName(extension)})`)
        if (name === 'features')
          return assignments(value.slice(1, -1).replaceAll('\n  ', '\n'), 'features.')
        return [`${name} = ${value.replaceAll(/\n */g, ' ')}`]
      })
    const others = options.uninterpretedOption.map(
      each => `${optionName(each)} = ${optionValue(each)}`,
    )
    return [...assignments(toText(schema, interpreted, { registry }), ''), ...others]
  }

  /** A full name needs its leading dot if any scope could hide its first part. */
  private extensionName(name: string): string {
    if (this.nestedNames === undefined) {
      const nested = [...this.linked.packages, ...this.linked.symbols.keys()].filter(
        each => each.lastIndexOf('.') > 0,
      )
      const scopes = new Set(candidates('', packageScope(this.linked.proto)))
      const isInScope = (each: string): boolean =>
        scopes.has(each.slice(0, each.lastIndexOf('.') + 1)) ||
        this.linked.symbols.get(each)?.file === this.linked.proto
      this.nestedNames = new Set(
        nested.filter(isInScope).map(each => each.slice(each.lastIndexOf('.') + 1)),
      )
    }
    return this.nestedNames.has(name.split('.', 1)[0] as string) ? `.${name}` : name
  }

  /** The shortest name for a type of the file's package, and the full name for others, unless a scope hides it. */
  private typeName(fullName: string, scope: string, canHide = isType): string {
    const { symbols, packages, proto } = this.linked
    const parts = fullName.split('.').slice(1)
    const isLocal = symbols.get(fullName)?.file.package === proto.package
    for (let i = isLocal ? parts.length - 1 : 0; i >= 0; i--) {
      const name = parts.slice(i).join('.')
      // `protoc` looks for the first part alone.
      const first = candidates(parts[i] as string, scope).find(each => {
        const kind = symbols.get(each)?.kind
        return kind === undefined ? packages.has(each) : kind === 'service' || canHide(kind)
      })
      if (first === `.${parts.slice(0, i + 1).join('.')}` && !keywords.has(parts[i] as string))
        return name
    }
    return fullName
  }

  private sorted<T>(items: readonly T[], keyOf: (item: T) => number | string): readonly T[] {
    if (!this.settings.normalize) return items
    return items.toSorted((a, b) => Number(keyOf(a) > keyOf(b)) - Number(keyOf(a) < keyOf(b)))
  }
}

function defaultText({ type, defaultValue: text }: Field): string {
  if (type === Type.STRING) return quote(text)
  if (type === Type.BYTES) return quote(unescapeBytes(text) ?? text)
  if (type !== Type.FLOAT && type !== Type.DOUBLE) return text
  const value = Number(text.replace('inf', 'Infinity'))
  const single = Math.fround(value)
  if (type === Type.DOUBLE) return doubleLiteral(value)
  return doubleLiteral(Number.isFinite(single) && single !== 0 ? Number(floatJson(single)) : single)
}

const quote = (value: string | Uint8Array): string => `"${escapeLiteral(value)}"`

const visibility = (type: Message | wkt.EnumDescriptorProto): string =>
  ['', 'local ', 'export '][type.visibility] ?? ''

const rangeText = ({ start, end }: Range, max: number): string =>
  start === end ? String(start) : `${start} to ${end === max ? 'max' : end}`

const optionList = (options: readonly string[]): string =>
  options.length === 0 ? '' : ` [${options.join(', ')}]`

const block = (head: string, lines: readonly string[]): string[] => [
  `${head} {`,
  ...lines.map(line => line && `  ${line}`),
  '}',
]

/** Separates the sections that have lines by an empty line. */
const paragraphs = (sections: readonly (readonly string[])[]): string[] =>
  sections.flatMap(lines => (lines.length === 0 ? [] : ['', ...lines])).slice(1)
