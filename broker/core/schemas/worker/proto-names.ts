// Protobuf's names: what a file declares, and what a relative name stands for. Full names start with a dot.

import type * as wkt from '@bufbuild/protobuf/wkt'

interface Kinds {
  message: wkt.DescriptorProto
  enum: wkt.EnumDescriptorProto
  value: wkt.EnumValueDescriptorProto
  field: wkt.FieldDescriptorProto
  extension: wkt.FieldDescriptorProto
  oneof: wkt.OneofDescriptorProto
  service: wkt.ServiceDescriptorProto
  method: wkt.MethodDescriptorProto
}

export type Declaration = {
  [Kind in keyof Kinds]: {
    readonly kind: Kind
    readonly name: string
    /** The full name of its parent. */
    readonly scope: string
    readonly proto: Kinds[Kind]
  }
}[keyof Kinds]

export const packageScope = (file: wkt.FileDescriptorProto): string =>
  file.package && `.${file.package}`

/** Each declaration precedes its members. */
export function declarationsOf(file: wkt.FileDescriptorProto): Declaration[] {
  const all: Declaration[] = []
  const add = <Kind extends keyof Kinds>(kind: Kind, scope: string, list: Kinds[Kind][]): void => {
    for (const proto of list)
      all.push({ kind, name: `${scope}.${proto.name}`, scope, proto } as Declaration)
  }
  add('message', packageScope(file), file.messageType)
  add('enum', packageScope(file), file.enumType)
  add('extension', packageScope(file), file.extension)
  add('service', packageScope(file), file.service)
  for (const { kind, name, proto } of all) {
    if (kind === 'enum') add('value', name, proto.value)
    if (kind === 'service') add('method', name, proto.method)
    if (kind !== 'message') continue
    add('field', name, proto.field)
    add('oneof', name, proto.oneofDecl)
    add('message', name, proto.nestedType)
    add('enum', name, proto.enumType)
    add('extension', name, proto.extension)
  }
  return all
}

/** The full names that `name` can stand for, from the innermost scope outward. */
export function candidates(name: string, scope: string): readonly string[] {
  if (name.startsWith('.')) return [name]
  const parts = scope.split('.')
  return parts.map((_, i) => [...parts.slice(0, parts.length - i), name].join('.'))
}

export const isType = (kind: string): boolean => kind === 'message' || kind === 'enum'
