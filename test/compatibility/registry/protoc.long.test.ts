// The registry converts between `.proto` text and descriptors as `protoc` does. The files are those of protos/, and
// Google's from the Python packages.
//
// Areas: broker/core/schemas

import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { create, createFileRegistry, fromBinary, toBinary, toJson } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { expect, it } from 'vitest'
import type { SchemaSource } from '../../../broker/core/schemas/registry-client.ts'
import { builtinFiles } from '../../../broker/core/schemas/worker/proto-builtins.ts'
import {
  canonicalText,
  incompatibilities,
  serializedDescriptor,
} from '../../../broker/core/schemas/worker/registry/formats.ts'
import { sourceOf } from '../../support/broker/core/schemas/source.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { folder, hasTools, outputOf, protoc, tools } from './tools.ts'

type Files = ReadonlyMap<string, string>
type Descriptors = ReadonlyMap<string, wkt.FileDescriptorProto>

function readFiles(): Files {
  const [packages = ''] = globSync(join(tools, 'venv/lib/python*/site-packages'))
  const roots = [join(folder, 'protos'), join(packages, 'grpc_tools/_proto'), packages]
  return new Map(
    roots.flatMap(cwd =>
      globSync(['*.proto', 'google/**/*.proto'], { cwd }).map(
        path => [path, readFileSync(join(cwd, path), 'utf8')] as const,
      ),
    ),
  )
}

async function compile(files: Files): Promise<Descriptors> {
  const cwd = temporaryDirectory()
  for (const [path, text] of files) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true })
    writeFileSync(join(cwd, path), text)
  }
  await outputOf([...protoc, '-I.', '--retain_options', '-oall.bin', ...files.keys()], { cwd })
  const { file } = fromBinary(wkt.FileDescriptorSetSchema, readFileSync(join(cwd, 'all.bin')))
  return new Map(file.map(each => [each.name, each]))
}

/** Like the serializers, it has no references to `google/protobuf/`. */
function sourceFor(path: string, files: Files, descriptors: Descriptors): SchemaSource {
  const references: Record<string, unknown> = {}
  const addImports = (name: string): void => {
    const { dependency = [], optionDependency = [] } = descriptors.get(name) ?? {}
    for (const each of [...dependency, ...optionDependency]) {
      if (each.startsWith('google/protobuf/')) continue
      addImports(each)
      references[each] = files.get(each)
    }
  }
  addImports(path)
  return sourceOf('PROTOBUF', files.get(path), references)
}

const base64 = (file: wkt.FileDescriptorProto): string =>
  Buffer.from(toBinary(wkt.FileDescriptorProtoSchema, file)).toString('base64')

it.skipIf(!hasTools)('gives the descriptors of protoc, and one text for both forms', async () => {
  const files = readFiles()
  const expected = await compile(files)
  const registry = createFileRegistry(
    create(wkt.FileDescriptorSetSchema, { file: [...expected.values()] }),
  )
  // `protoc` has empty options for a method with empty braces.
  const comparable = (file: wkt.FileDescriptorProto | undefined): unknown =>
    file &&
    JSON.parse(
      JSON.stringify(
        toJson(wkt.FileDescriptorProtoSchema, { ...file, name: '' }, { registry }),
      ).replaceAll(',"options":{}', ''),
    )
  const encoded = new Map(Array.from(expected, ([path, file]) => [path, base64(file)]))
  const [printed, normalized] = [false, true].map(normalize => {
    const texts = new Map(
      Array.from(files.keys(), path => [
        path,
        canonicalText(sourceFor(path, files, expected), normalize),
      ]),
    )
    for (const [path, text] of texts)
      for (const form of [encoded, texts])
        expect(canonicalText(sourceFor(path, form, expected), normalize), path).toBe(text)
    return texts
  }) as [Map<string, string>, Map<string, string>]
  const recompiled = await compile(printed)
  await compile(normalized)
  for (const [path, file] of expected) {
    const source = sourceFor(path, files, expected)
    const ours = fromBinary(
      wkt.FileDescriptorProtoSchema,
      Buffer.from(serializedDescriptor(source), 'base64'),
    )
    expect(comparable(ours), path).toEqual(comparable(file))
    expect(comparable(recompiled.get(path)), path).toEqual(comparable(file))
    expect(incompatibilities(sourceFor(path, normalized, expected), source), path).toEqual([])
  }
  expect(expected.size).toBeGreaterThan(70)
})

it.skipIf(!hasTools)('has built-in files of google/type/ that can read the real ones', () => {
  const real = [...readFiles()].filter(([path]) => path.startsWith('google/type/'))
  expect([...builtinFiles.keys()]).toEqual(expect.arrayContaining(real.map(([path]) => path)))
  for (const [path, text] of real)
    expect(
      incompatibilities(sourceOf('PROTOBUF', builtinFiles.get(path)), sourceOf('PROTOBUF', text)),
      path,
    ).toEqual([])
})
