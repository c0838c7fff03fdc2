// Validates a JSON Schema and its references, and resolves each `$ref` among them. Nothing is ever downloaded.

import { unescape as unescapeUri } from 'node:querystring'
import type { SchemaSource } from '../../registry-client.ts'
import { excerpt, isObject, type JsonObject, parseExactJson, sortMembers } from './exact-json.ts'
import { isSchema, keywords } from './json-keywords.ts'
import { mapFiles } from './source-files.ts'

export type JsonSchema = boolean | JsonObject

export interface JsonDocuments {
  readonly root: JsonSchema
  /** For each schema with a `$ref`. Before draft 2019-09, the other keywords of such a schema are ignored. */
  readonly targets: ReadonlyMap<
    JsonObject,
    { readonly schema: JsonSchema; readonly hasSiblings: boolean }
  >
}

interface Location {
  /** The URI that references are relative to. */
  readonly base: string
  /** For messages. */
  readonly path: string
  readonly draft: number
}

/** Relative names need a base. Its depth leaves room for `../`. */
const defaultBase = 'schema://registry/1/2/3/4/5/6/7/8/'
const metaSchema = /^https?:\/\/json-schema\.org\/(?:draft-0(\d)|draft\/(\d{4})-\d\d)\/schema#?$/

export function canonicalJsonSchema(source: SchemaSource, normalize: boolean): string {
  const { root } = loadJsonSchema(source)
  return JSON.stringify(normalize ? sortMembers(root) : root)
}

/** @throws with the path if a keyword is invalid, or a `$ref` is not resolved */
export function loadJsonSchema(source: SchemaSource): JsonDocuments {
  const loader = new Loader()
  const roots = mapFiles(source, ({ name, text }, isRoot) =>
    loader.add(isRoot ? '' : name, parseExactJson(text)),
  )
  return { root: roots.at(-1) as JsonSchema, targets: loader.resolveAll() }
}

class Loader {
  /** Documents by reference name, and schemas by URI, with the fragment of an anchor. */
  private readonly named = new Map<string, JsonSchema>()
  private readonly locations = new Map<JsonObject, Location>()

  add(name: string, json: unknown): JsonSchema {
    if (!isSchema(json))
      throw new Error(`the schema is ${excerpt(json)}, but must be an object or a boolean`)
    const schema = json as JsonSchema
    const base = withoutFragment(URL.parse(name, defaultBase)?.href ?? defaultBase)
    if (name !== '') this.named.set(withoutFragment(name), schema)
    this.named.set(base, schema)
    this.visit(schema, { base, path: `${name}#`, draft: 7 })
    return schema
  }

  resolveAll(): JsonDocuments['targets'] {
    const targets = new Map<JsonObject, { schema: JsonSchema; hasSiblings: boolean }>()
    // A target under an unknown keyword is added during the iteration.
    for (const [schema, location] of this.locations) {
      // The target of a dynamic reference is at least compared where it points by default.
      const { $dynamicRef, $ref = $dynamicRef } = schema
      if (typeof $ref === 'string')
        targets.set(schema, {
          schema: this.resolve($ref, location),
          hasSiblings: location.draft > 7 || $ref === $dynamicRef,
        })
    }
    const finite = new Set<JsonSchema>()
    for (const start of targets.keys()) {
      const chain = new Set<JsonSchema>()
      for (
        let next: JsonSchema | undefined = start;
        isObject(next) && !finite.has(next);
        next = targets.get(next)?.schema
      ) {
        if (chain.has(next))
          throw new Error(`${this.locations.get(next)?.path}: the $ref leads only back to itself`)
        chain.add(next)
      }
      for (const each of chain) finite.add(each)
    }
    return targets
  }

  private visit(schema: unknown, parent: Location): void {
    if (!isObject(schema) || this.locations.has(schema)) return
    const location = this.identify(schema, parent)
    this.locations.set(schema, location)
    for (const [name, value] of Object.entries(schema)) {
      const keyword = keywords.get(name)
      if (keyword === undefined) continue
      const path = `${location.path}/${name}`
      if (!keyword.isValid(value))
        throw new Error(`${path}: the value is ${excerpt(value)}, but must be ${keyword.expected}`)
      for (const [pointer, child] of keyword.children?.(value) ?? [])
        this.visit(child, { ...location, path: path + pointer })
    }
  }

  /** Records the URIs that a schema gives itself. */
  private identify(schema: JsonObject, parent: Location): Location {
    const { $schema, $id, id, $anchor, $dynamicAnchor } = schema
    const [, number, year] = (typeof $schema === 'string' && metaSchema.exec($schema)) || []
    const draft = Number(number ?? year ?? parent.draft)
    const own = draft <= 4 ? (id ?? $id) : $id
    const uri =
      typeof own === 'string' ? URL.parse(own, parent.base)?.href.replace(/#$/, '') : undefined
    const base = withoutFragment(uri ?? parent.base)
    if (uri !== undefined && (uri !== parent.base || !this.named.has(uri)))
      this.named.set(uri, schema)
    if (!this.named.has(base)) this.named.set(base, schema)
    for (const anchor of [$anchor, $dynamicAnchor])
      if (typeof anchor === 'string') this.named.set(`${base}#${anchor}`, schema)
    return { base, path: parent.path, draft }
  }

  private resolve(reference: string, from: Location): JsonSchema {
    const name = withoutFragment(reference)
    const fragment = reference.slice(name.length + 1)
    const uri = name === '' ? from.base : (URL.parse(name, from.base)?.href ?? name)
    const document = this.named.get(uri) ?? this.named.get(name)
    // The content of a meta-schema is not known here, so it only equals itself.
    if (document === undefined && metaSchema.test(uri)) return { $dynamicRef: uri }
    const fail = (reason: string): never => {
      throw new Error(`${from.path}: the $ref ${excerpt(reference)} ${reason}`)
    }
    if (document === undefined)
      return fail(`is not resolved: add a reference named ${excerpt(name)}`)
    let location = (isObject(document) && this.locations.get(document)) || from
    let target: unknown = document
    if (fragment.startsWith('/'))
      for (const part of unescapeUri(fragment).split('/').slice(1)) {
        const key = part.replaceAll('~1', '/').replaceAll('~0', '~')
        const isContainer = isObject(target) || Array.isArray(target)
        target =
          isContainer && Object.hasOwn(target as object, key)
            ? (target as JsonObject)[key]
            : undefined
        location = this.locations.get(target as JsonObject) ?? {
          ...location,
          path: `${location.path}/${part}`,
        }
      }
    else if (fragment !== '') target = this.named.get(`${location.base}#${fragment}`)
    if (!isSchema(target)) fail('points to no schema')
    this.visit(target, location)
    return target as JsonSchema
  }
}

const withoutFragment = (uri: string): string => uri.split('#', 1)[0] as string
