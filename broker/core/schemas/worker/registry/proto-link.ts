// Links the files of a Protobuf schema as `protoc` does: a file sees only its imports and their public imports. Type
// names become full names, and custom options are interpreted.

import { create, createFileRegistry, type DescMessage, type Registry } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import type { SchemaSource } from '../../registry-client.ts'
import { builtinFiles, wellKnownFiles } from '../proto-builtins.ts'
import {
  candidates,
  type Declaration,
  declarationsOf,
  isType,
  packageScope,
} from '../proto-names.ts'
import { setOption } from '../proto-options.ts'
import { type OptionOwner, parseProtoText } from '../proto-text.ts'
import { parseFile } from '../protobuf.ts'
import { checkDeclaration, checkFile, checkLength } from './proto-validation.ts'
import { mapFiles, withLocation } from './source-files.ts'

export type ProtoSymbol = Declaration & { readonly file: wkt.FileDescriptorProto }

export interface LinkedFile {
  readonly proto: wkt.FileDescriptorProto
  /** By path. */
  readonly files: ReadonlyMap<string, wkt.FileDescriptorProto>
  /** Those of all files, by full name. */
  readonly symbols: ReadonlyMap<string, ProtoSymbol>
  /** The full names of the packages and their parents. */
  readonly packages: ReadonlySet<string>
  /** For the extensions in options. */
  readonly registry: () => Registry
}

const { ENUM, GROUP, MESSAGE } = wkt.FieldDescriptorProto_Type

/** The name that Confluent's registry gives a descriptor. */
const rootName = 'default'

const optionSchemas = {
  message: wkt.MessageOptionsSchema,
  enum: wkt.EnumOptionsSchema,
  value: wkt.EnumValueOptionsSchema,
  field: wkt.FieldOptionsSchema,
  extension: wkt.FieldOptionsSchema,
  oneof: wkt.OneofOptionsSchema,
  service: wkt.ServiceOptionsSchema,
  method: wkt.MethodOptionsSchema,
}

/** @throws if a file is invalid */
export function linkProtobuf(source: SchemaSource): LinkedFile {
  const linker = new Linker()
  const protos = mapFiles(source, ({ name, text }, isRoot) => {
    const known = isRoot ? undefined : linker.files.get(name)
    return known ?? linker.link(isRoot ? rootName : name, parseFile(text), isRoot)
  })
  const { files, symbols, packages } = linker
  const proto = protos.at(-1) as wkt.FileDescriptorProto
  return { proto, files, symbols, packages, registry: () => linker.registry() }
}

class Linker {
  /** Each file follows its imports. */
  readonly files = new Map<string, wkt.FileDescriptorProto>()
  readonly symbols = new Map<string, ProtoSymbol>()
  readonly packages = new Set<string>()
  private extensions: Registry | undefined

  link(path: string, file: wkt.FileDescriptorProto, isRoot = false): wkt.FileDescriptorProto {
    checkFile(file)
    const visible = new Set(
      [...file.dependency, ...file.optionDependency].map(each => this.load(each)),
    )
    for (const { dependency, publicDependency } of visible)
      for (const i of publicDependency) visible.add(this.load(dependency[i] as string))
    visible.add(file)
    file.name = path
    const declarations = this.add(file)
    for (const each of declarations)
      withLocation(each.name.slice(1), () => this.resolveTypes(each, visible))
    for (const each of declarations)
      withLocation(each.name.slice(1), () => checkDeclaration(each, file, this.symbols))
    // Only the options of the schema itself are printed.
    if (isRoot) this.interpretOptions(file, declarations, visible)
    return file
  }

  registry(): Registry {
    this.extensions ??= createFileRegistry(
      create(wkt.FileDescriptorSetSchema, { file: [...this.files.values()] }),
    )
    return this.extensions
  }

  private load(path: string): wkt.FileDescriptorProto {
    const known = this.files.get(path)
    if (known !== undefined) return known
    const text = builtinFiles.get(path)
    if (text !== undefined) return this.link(path, parseProtoText(text))
    const file = wellKnownFiles.find(({ proto }) => proto.name === path)?.proto
    if (file === undefined)
      throw new Error(`the import "${path}" is not resolved: add a reference with that name`)
    for (const each of file.dependency) this.load(each)
    this.add(file)
    return file
  }

  private add(file: wkt.FileDescriptorProto): Declaration[] {
    this.files.set(file.name, file)
    for (const name of candidates('', packageScope(file))) this.packages.add(name.slice(0, -1))
    const declarations = declarationsOf(file)
    for (const declaration of declarations) {
      checkLength(declaration.name)
      const other = this.symbols.get(declaration.name)?.file
      if (other !== undefined)
        throw new Error(
          `${declaration.name.slice(1)} is ${other === file ? 'defined twice' : `already defined in ${other.name}`}`,
        )
      this.symbols.set(declaration.name, { ...declaration, file })
    }
    return declarations
  }

  private resolveTypes(
    { kind, scope, proto }: Declaration,
    visible: ReadonlySet<wkt.FileDescriptorProto>,
  ): void {
    const resolve = (
      name: string,
      isAllowed = (each: string): boolean => each === 'message',
    ): ProtoSymbol => {
      const found = this.find(name, scope, isAllowed)
      const symbol = found.find(({ file }) => visible.has(file))
      if (symbol !== undefined) return symbol
      const remedy = found[0] ? `import "${found[0].file.name}"` : 'define it, or import its file'
      throw new Error(`the type ${name} is not defined: ${remedy}`)
    }
    if (kind === 'method') {
      proto.inputType = resolve(proto.inputType).name
      proto.outputType = resolve(proto.outputType).name
    }
    if (kind === 'extension') proto.extendee = resolve(proto.extendee).name
    if (kind !== 'field' && kind !== 'extension') return
    if (proto.typeName === '' && ![ENUM, GROUP, MESSAGE].includes(proto.type)) return
    const type = resolve(proto.typeName, isType)
    proto.typeName = type.name
    if (proto.type !== GROUP) proto.type = type.kind === 'enum' ? ENUM : MESSAGE
  }

  private find(name: string, scope: string, isAllowed: (kind: string) => boolean): ProtoSymbol[] {
    return candidates(name, scope)
      .flatMap(each => this.symbols.get(each) ?? [])
      .filter(({ kind }) => isAllowed(kind))
  }

  private interpretOptions(
    file: wkt.FileDescriptorProto,
    declarations: readonly Declaration[],
    visible: ReadonlySet<wkt.FileDescriptorProto>,
  ): void {
    const interpret = (schema: DescMessage, { options }: OptionOwner, scope: string): void => {
      const resolve = (name: string): string | undefined =>
        this.find(name, scope, kind => kind === 'extension')
          .find(each => visible.has(each.file))
          ?.name.slice(1)
      if (options === undefined) return
      for (const option of options.uninterpretedOption.splice(0))
        setOption(schema, options, option, { registry: this.registry(), resolve })
    }
    interpret(wkt.FileOptionsSchema, file, packageScope(file))
    for (const { kind, name, scope, proto } of declarations)
      withLocation(name.slice(1), () => {
        interpret(optionSchemas[kind], proto, scope)
        if (kind !== 'message') return
        for (const range of proto.extensionRange)
          interpret(wkt.ExtensionRangeOptionsSchema, range, scope)
      })
  }
}
