// Parses `.proto` text to the descriptor that `protoc` has before it links a file: type names stay as they are
// written, and custom options are uninterpreted. Comments are dropped.

import { create, type DescMessage } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { type Options, optionName, optionValue, parseOption, setOption } from './proto-options.ts'
import { escapeLiteral, ProtoTokens } from './proto-tokens.ts'

type Field = wkt.FieldDescriptorProto

/** Where a field is declared. */
interface Scope {
  readonly fields: Field[]
  /** Receives the message of a group or a map. */
  readonly messages: wkt.DescriptorProto[]
  readonly depth: number
  readonly member?: { readonly oneofIndex: number } | { readonly extendee: string }
}

const { FieldDescriptorProto_Label: Label, FieldDescriptorProto_Type: Type } = wkt

export const fieldNumberMax = 2 ** 29 - 1
export const enumNumberMax = 2 ** 31 - 1
/** As in `protoc`. */
export const messageDepthMax = 32

/** The entry messages of `map<…>` fields, as opposed to those that a text or a descriptor declares. */
export const implicitEntries = new WeakSet<wkt.DescriptorProto>()

export const entryName = (field: string): string => `${jsonName(`_${field}`)}Entry`

/** The default of the option `json_name`. */
export const jsonName = (field: string): string =>
  field.replaceAll(/_+(.?)/g, (_, first: string) => first.toUpperCase())

export const scalarTypes = new Map(
  wkt.FieldDescriptorProto_TypeSchema.values
    .filter(({ localName }) => !['GROUP', 'MESSAGE', 'ENUM'].includes(localName))
    .map(({ localName, number }) => [localName.toLowerCase(), number]),
)
const labels = new Map([
  ['optional', Label.OPTIONAL],
  ['required', Label.REQUIRED],
  ['repeated', Label.REPEATED],
])
const editions = new Map([
  ['2023', wkt.Edition.EDITION_2023],
  ['2024', wkt.Edition.EDITION_2024],
])

/** @throws with the line and the column if the syntax is invalid */
export const parseProtoText = (text: string): wkt.FileDescriptorProto =>
  new Parser(text).parseFile()

class Parser {
  private readonly tokens: ProtoTokens
  private readonly file = create(wkt.FileDescriptorProtoSchema)

  constructor(text: string) {
    this.tokens = new ProtoTokens(text)
  }

  parseFile(): wkt.FileDescriptorProto {
    const { tokens, file } = this
    if (tokens.next === 'syntax' || tokens.next === 'edition') this.parseSyntax()
    const scope = { fields: file.extension, messages: file.messageType, depth: 0 }
    while (tokens.next !== '') {
      if (tokens.accept(';') || this.acceptOption(file, wkt.FileOptionsSchema)) continue
      if (tokens.accept('import')) this.parseImport()
      else if (tokens.accept('service')) file.service.push(this.parseService())
      else if (file.package === '' && tokens.accept('package')) {
        file.package = tokens.name()
        tokens.expect(';')
      } else if (!this.acceptDefinition(scope, file.enumType))
        tokens.unexpected('a message, an enum, a service, an import or an option')
    }
    return file
  }

  private parseSyntax(): void {
    const { tokens, file } = this
    const keyword = tokens.take()
    tokens.expect('=')
    const value = tokens.bytes().toString()
    const known = keyword === 'syntax' ? ['proto2', 'proto3'] : [...editions.keys()]
    if (!known.includes(value))
      tokens.fail(`the ${keyword} "${value}" is not supported: use ${known.join(' or ')}`)
    const edition = editions.get(value)
    if (edition !== undefined) Object.assign(file, { syntax: 'editions', edition })
    else if (value === 'proto3') file.syntax = value
    tokens.expect(';')
  }

  private parseImport(): void {
    const { tokens, file } = this
    if (tokens.accept('public')) file.publicDependency.push(file.dependency.length)
    else if (tokens.accept('weak')) file.weakDependency.push(file.dependency.length)
    const paths = tokens.accept('option') ? file.optionDependency : file.dependency
    paths.push(tokens.bytes().toString())
    tokens.expect(';')
  }

  /** A message, an enum or an `extend` block. */
  private acceptDefinition(scope: Scope, enums: wkt.EnumDescriptorProto[]): boolean {
    const { tokens } = this
    if (tokens.accept('extend')) {
      const member = { extendee: tokens.name() }
      this.parseBlock(() => this.parseField({ ...scope, member }))
      return true
    }
    const hasVisibility =
      this.file.edition >= wkt.Edition.EDITION_2024 && ['export', 'local'].includes(tokens.next)
    const modifiers = hasVisibility && {
      visibility:
        wkt.SymbolVisibility[`VISIBILITY_${tokens.take() === 'local' ? 'LOCAL' : 'EXPORT'}`],
    }
    if (tokens.accept('enum')) enums.push(Object.assign(this.parseEnum(), modifiers))
    else if (tokens.accept('message'))
      Object.assign(this.parseMessage(tokens.identifier(), scope), modifiers)
    else return hasVisibility && tokens.unexpected('a message or an enum')
    return true
  }

  private parseMessage(name: string, parent: Scope): wkt.DescriptorProto {
    const { tokens } = this
    if (parent.depth === messageDepthMax)
      tokens.fail(`messages are nested more than ${messageDepthMax} deep (messageDepthMax)`)
    const message = create(wkt.DescriptorProtoSchema, { name })
    parent.messages.push(message)
    const scope = { fields: message.field, messages: message.nestedType, depth: parent.depth + 1 }
    this.parseBlock(() => {
      if (this.acceptOption(message, wkt.MessageOptionsSchema)) return
      if (tokens.accept('oneof')) this.parseOneof(message, scope)
      else if (tokens.accept('extensions')) this.parseExtensionRanges(message)
      else if (tokens.accept('reserved'))
        for (const { start, end } of this.parseReserved(message, fieldNumberMax))
          message.reservedRange.push(
            create(wkt.DescriptorProto_ReservedRangeSchema, { start, end: end + 1 }),
          )
      else if (!this.acceptDefinition({ ...scope, fields: message.extension }, message.enumType))
        this.parseField(scope)
    })
    addSyntheticOneofs(message)
    return message
  }

  private parseOneof(message: wkt.DescriptorProto, scope: Scope): void {
    const oneof = create(wkt.OneofDescriptorProtoSchema, { name: this.tokens.identifier() })
    const member = { oneofIndex: message.oneofDecl.push(oneof) - 1 }
    this.parseBlock(() => {
      if (!this.acceptOption(oneof, wkt.OneofOptionsSchema)) this.parseField({ ...scope, member })
    })
  }

  private parseField(scope: Scope): void {
    const { tokens } = this
    const { syntax } = this.file
    const label = labels.get(tokens.next)
    const isInOneof = scope.member !== undefined && 'oneofIndex' in scope.member
    if (label !== undefined) {
      if (isInOneof) tokens.fail(`a field of a oneof cannot be ${tokens.next}`)
      if (syntax === 'editions' ? label !== Label.REPEATED : syntax && label === Label.REQUIRED)
        tokens.fail(`${syntax} has no ${tokens.next} fields: remove the label`)
      tokens.take()
    }
    const type = tokens.name()
    const entry = type === 'map' && tokens.accept('<') ? this.parseEntry() : undefined
    if (entry && (label !== undefined || scope.member))
      tokens.fail('a map cannot have a label, be in a oneof or be an extension')
    if (syntax === '' && label === undefined && !entry && !isInOneof)
      tokens.fail('a field of proto2 needs a label: add optional, or declare syntax = "proto3"')
    const name = tokens.identifier()
    tokens.expect('=')
    const field = Object.assign(newField(name, tokens.int32(), type), scope.member)
    scope.fields.push(field)
    field.label = entry ? Label.REPEATED : (label ?? Label.OPTIONAL)
    if (syntax === 'proto3' && label === Label.OPTIONAL) field.proto3Optional = true
    const isGroup = type === 'group' && syntax === ''
    if (isGroup) {
      const lower = name.toLowerCase()
      Object.assign(field, {
        name: lower,
        jsonName: jsonName(lower),
        type: Type.GROUP,
        typeName: name,
      })
    }
    for (const option of this.parseOptionList()) this.setFieldOption(field, option)
    if (entry) {
      entry.name = field.typeName = entryName(name)
      scope.messages.push(entry)
    }
    if (isGroup) this.parseMessage(name, scope)
    else tokens.expect(';')
  }

  private parseEntry(): wkt.DescriptorProto {
    const key = newField('key', 1, this.tokens.name())
    this.tokens.expect(',')
    const field = [key, newField('value', 2, this.tokens.name())]
    this.tokens.expect('>')
    const entry = create(wkt.DescriptorProtoSchema, { field, options: { mapEntry: true } })
    implicitEntries.add(entry)
    return entry
  }

  /** `default` and `json_name` look like options, but are fields of the descriptor. */
  private setFieldOption(field: Field, option: wkt.UninterpretedOption): void {
    const name = optionName(option)
    if (name !== 'default' && name !== 'json_name') {
      this.setOption(field, wkt.FieldOptionsSchema, option)
      return
    }
    const value = optionValue(option)
    const text = Buffer.from(option.stringValue).toString()
    const isString = name === 'json_name' || field.type === Type.STRING || field.type === Type.BYTES
    if (isString !== value.startsWith('"'))
      this.tokens.fail(`the ${name} of ${field.name} must ${isString ? '' : 'not '}be a string`)
    if (name === 'json_name') field.jsonName = text
    else if (field.type === Type.BYTES) field.defaultValue = escapeLiteral(option.stringValue)
    else field.defaultValue = isString ? text : value
  }

  private parseEnum(): wkt.EnumDescriptorProto {
    const { tokens } = this
    const type = create(wkt.EnumDescriptorProtoSchema, { name: tokens.identifier() })
    this.parseBlock(() => {
      if (this.acceptOption(type, wkt.EnumOptionsSchema)) return
      if (tokens.accept('reserved')) {
        for (const range of this.parseReserved(type, enumNumberMax))
          type.reservedRange.push(create(wkt.EnumDescriptorProto_EnumReservedRangeSchema, range))
        return
      }
      const value = create(wkt.EnumValueDescriptorProtoSchema, { name: tokens.identifier() })
      tokens.expect('=')
      value.number = tokens.int32()
      for (const option of this.parseOptionList())
        this.setOption(value, wkt.EnumValueOptionsSchema, option)
      tokens.expect(';')
      type.value.push(value)
    })
    return type
  }

  private parseService(): wkt.ServiceDescriptorProto {
    const { tokens } = this
    const service = create(wkt.ServiceDescriptorProtoSchema, { name: tokens.identifier() })
    this.parseBlock(() => {
      if (this.acceptOption(service, wkt.ServiceOptionsSchema)) return
      tokens.expect('rpc')
      const method = create(wkt.MethodDescriptorProtoSchema, { name: tokens.identifier() })
      tokens.expect('(')
      if (tokens.accept('stream')) method.clientStreaming = true
      method.inputType = tokens.name()
      for (const token of [')', 'returns', '(']) tokens.expect(token)
      if (tokens.accept('stream')) method.serverStreaming = true
      method.outputType = tokens.name()
      tokens.expect(')')
      if (!tokens.accept(';'))
        this.parseBlock(() => {
          if (!this.acceptOption(method, wkt.MethodOptionsSchema)) tokens.unexpected('an option')
        })
      service.method.push(method)
    })
    return service
  }

  private parseExtensionRanges(message: wkt.DescriptorProto): void {
    const max = message.options?.messageSetWireFormat ? enumNumberMax - 1 : fieldNumberMax
    const ranges = this.parseList(() => this.parseRange(max))
    const options = this.parseOptionList()
    this.tokens.expect(';')
    for (const { start, end } of ranges) {
      const range = create(wkt.DescriptorProto_ExtensionRangeSchema, { start, end: end + 1 })
      for (const option of options) this.setOption(range, wkt.ExtensionRangeOptionsSchema, option)
      message.extensionRange.push(range)
    }
  }

  /** Adds the names to `owner`. @returns the ranges, which include their ends */
  private parseReserved(owner: { reservedName: string[] }, max: number): Range[] {
    const { tokens } = this
    const ranges: Range[] = []
    this.parseList(() => {
      if (tokens.isString) return owner.reservedName.push(tokens.bytes().toString())
      if (this.file.syntax === 'editions' && !/^[-\d]/.test(tokens.next))
        return owner.reservedName.push(tokens.identifier())
      return ranges.push(this.parseRange(max))
    })
    tokens.expect(';')
    return ranges
  }

  private parseRange(max: number): Range {
    const start = this.tokens.int32()
    if (!this.tokens.accept('to')) return { start, end: start }
    return { start, end: this.tokens.accept('max') ? max : this.tokens.int32() }
  }

  private acceptOption(owner: OptionOwner, schema: DescMessage): boolean {
    if (!this.tokens.accept('option')) return false
    this.setOption(owner, schema, parseOption(this.tokens))
    this.tokens.expect(';')
    return true
  }

  private parseOptionList(): wkt.UninterpretedOption[] {
    if (!this.tokens.accept('[')) return []
    const options = this.parseList(() => parseOption(this.tokens))
    this.tokens.expect(']')
    return options
  }

  private setOption(
    owner: OptionOwner,
    schema: DescMessage,
    option: wkt.UninterpretedOption,
  ): void {
    owner.options ??= create(schema) as Options
    try {
      setOption(schema, owner.options, option)
    } catch (error) {
      this.tokens.fail((error as Error).message)
    }
  }

  private parseList<T>(parseItem: () => T): T[] {
    const items = [parseItem()]
    while (this.tokens.accept(',')) items.push(parseItem())
    return items
  }

  private parseBlock(parseStatement: () => void): void {
    this.tokens.expect('{')
    while (!this.tokens.accept('}')) {
      if (this.tokens.next === '') this.tokens.unexpected('"}"')
      if (!this.tokens.accept(';')) parseStatement()
    }
  }
}

export interface Range {
  readonly start: number
  readonly end: number
}

export interface OptionOwner {
  options?: Options | undefined
}

function newField(name: string, number: number, typeName: string): Field {
  const type = scalarTypes.get(typeName)
  return create(wkt.FieldDescriptorProtoSchema, {
    name,
    number,
    jsonName: jsonName(name),
    label: Label.OPTIONAL,
    ...(type === undefined ? { type: Type.MESSAGE, typeName } : { type }),
  })
}

/** Each `optional` field of proto3 is the only member of a oneof, which follows the declared ones. */
function addSyntheticOneofs({ field: fields, oneofDecl }: wkt.DescriptorProto): void {
  const taken = new Set([...fields, ...oneofDecl].map(({ name }) => name))
  for (const field of fields.filter(({ proto3Optional }) => proto3Optional)) {
    let name = field.name.startsWith('_') ? field.name : `_${field.name}`
    while (taken.has(name)) name = `X${name}`
    taken.add(name)
    field.oneofIndex = oneofDecl.push(create(wkt.OneofDescriptorProtoSchema, { name })) - 1
  }
}
