// Confluent's API on one broker: random sequences against a model, and the routes that the model leaves out.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { compatibilityLevels } from '../../../../wire/registry.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import { avro, RegistryApi } from '../../../support/broker/applications/registry.ts'
import { framed } from '../../../support/broker/core/schemas/mock-registry.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { testSeed } from '../../../support/seed.ts'

const { broker, client } = useMemoryBroker()
const open = (): RegistryApi => new RegistryApi(broker().url)

type Fields = readonly string[]

interface ModelVersion {
  readonly version: number
  readonly fields: Fields
  isDeleted: boolean
}

class Model {
  readonly subjects = new Map<string, ModelVersion[]>()
  readonly ids = new Map<string, number>()
  private readonly levels = new Map<string, string>()
  private lastId = 0

  setLevel(subject: string, compatibility: string): object {
    this.levels.set(subject, compatibility)
    return { compatibility }
  }

  register(subject: string, fields: Fields): object {
    const versions = this.subjects.getOrInsert(subject, [])
    const live = versions.filter(each => !each.isDeleted)
    let found = live.find(each => avro(...each.fields) === avro(...fields))
    if (found === undefined) {
      const level = this.levels.get(subject) ?? 'BACKWARD'
      const reads = (reader: Fields, writer: Fields): boolean =>
        reader.every(name => name.endsWith('?') || writer.some(other => other[0] === name))
      const fits = (old: ModelVersion): boolean =>
        (!/^(BACKWARD|FULL)/.test(level) || reads(fields, old.fields)) &&
        (!/^(FORWARD|FULL)/.test(level) || reads(old.fields, fields))
      if (!live.slice(level.endsWith('TRANSITIVE') ? 0 : -1).every(fits)) return { error: 409 }
      found = { version: (versions.at(-1)?.version ?? 0) + 1, fields, isDeleted: false }
      versions.push(found)
    }
    return {
      version: found.version,
      id: this.ids.getOrInsertComputed(avro(...fields), () => ++this.lastId),
    }
  }

  /** Without `number`, all versions. */
  delete(subject: string, number: number | undefined, isPermanent: boolean): unknown {
    const versions = this.subjects.get(subject) ?? []
    if (versions.length === 0) return { error: 40401 }
    const named = versions.filter(({ version }) => version === (number ?? version))
    if (named.length === 0) return { error: 40402 }
    const live = named.filter(each => !each.isDeleted)
    if (isPermanent && live.length > 0) return { error: number ? 40407 : 40405 }
    if (!isPermanent && live.length === 0) return { error: number ? 40406 : 40404 }
    for (const each of live) each.isDeleted = true
    if (isPermanent)
      this.subjects.set(
        subject,
        versions.filter(each => !named.includes(each)),
      )
    else if (versions.every(each => each.isDeleted)) this.levels.delete(subject)
    const used = new Set([...this.subjects.values()].flat().map(each => avro(...each.fields)))
    for (const schema of this.ids.keys()) if (!used.has(schema)) this.ids.delete(schema)
    return number ?? (isPermanent ? named : live).map(({ version }) => version)
  }
}

it('equals a model after random registrations, deletions and changes of the level', async () => {
  const [api, model] = [open(), new Model()]
  const subject = fc.constantFrom('a', 'a-value', 'b/ä')
  const field = (name: string) => fc.constantFrom([], [name], [`${name}?`])
  const fields = fc.tuple(field('x'), field('y')).map(each => each.flat())
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ subject, fields }) },
    {
      weight: 1,
      arbitrary: fc.record({ subject, level: fc.constantFrom(...compatibilityLevels) }),
    },
    {
      weight: 4,
      arbitrary: fc.record({
        subject,
        number: fc.option(fc.integer({ min: 1, max: 4 }), { nil: undefined, freq: 3 }),
        isPermanent: fc.boolean(),
      }),
    },
  )
  const errors = new Set<number>()
  for (const each of await fc.sample(step, { numRuns: 600, seed: testSeed })) {
    const name = encodeURIComponent(each.subject)
    const [actual, expected] =
      'fields' in each
        ? [
            await api.outcome(`POST /subjects/${name}/versions`, { schema: avro(...each.fields) }),
            model.register(each.subject, each.fields),
          ]
        : 'level' in each
          ? [
              await api.outcome(`PUT /config/${name}`, { compatibility: each.level }),
              model.setLevel(each.subject, each.level),
            ]
          : [
              await api.outcome(
                `DELETE /subjects/${name}${each.number ? `/versions/${each.number}` : ''}?permanent=${each.isPermanent}`,
              ),
              model.delete(each.subject, each.number, each.isPermanent),
            ]
    expect([each, actual]).toMatchObject([each, expected])
    errors.add(actual.error)
    const all = [...model.subjects]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .flatMap(([subject, versions]) =>
        versions.map(({ version, fields, isDeleted }) => {
          const schema = avro(...fields)
          return {
            subject,
            version,
            schema,
            id: model.ids.get(schema),
            ...(isDeleted && { deleted: true }),
          }
        }),
      )
    expect(await api.outcome('GET /schemas?deleted=true')).toMatchObject(all)
    expect(await api.outcome('GET /subjects')).toEqual([
      ...new Set(all.filter(each => !each.deleted).map(each => each.subject)),
    ])
  }
  expect([...errors]).toEqual(
    expect.arrayContaining([409, 40401, 40402, 40404, 40405, 40406, 40407]),
  )
  for (const [name, versions] of model.subjects)
    for (const query of versions.length > 0 ? ['', '?permanent=true'] : [])
      await api.call(`DELETE /subjects/${encodeURIComponent(name)}${query}`)
  const rows = await Array.fromAsync((await client()).table('__schema_registry').list())
  expect(rows.filter(({ key }) => !/^(last-id|subject\0)/.test(key))).toEqual([])
})

describe('the API', () => {
  it('finds a schema by its id, its GUID and its text, whatever its whitespace', async () => {
    const api = open()
    const schema = avro('x')
    const { id, guid } = await api.outcome('POST /subjects/s/versions?normalize=False', { schema })
    const spaced = `\uFEFF${JSON.stringify(JSON.parse(schema), null, 2).replaceAll('\n', '\r\n')}`
    expect(await api.register('t', spaced)).toBe(id)
    const cases: Readonly<Record<string, unknown>> = {
      [`GET /schemas/ids/${id}?subject=s`]: { guid, schema },
      [`GET /schemas/ids/${id}/schema`]: schema,
      [`GET /schemas/ids/${id}/subjects`]: ['s', 't'],
      [`GET /schemas/ids/${id}/versions?offset=1`]: [{ subject: 't', version: 1 }],
      [`GET /schemas/guids/${guid}`]: { guid, schema },
      [`GET /schemas/guids/${guid}/ids`]: [{ context: '.', id }],
      'GET /schemas/types': ['AVRO', 'JSON', 'PROTOBUF'],
      'GET /subjects/?subjectPrefix=t': ['t'],
      'GET /subjects/s/versions': [1],
      'GET /subjects/s/versions/-1': { subject: 's', version: 1, id, guid, schema },
      'GET /subjects/s/versions/latest/schema': schema,
      'GET /subjects/s/versions/2': { error: 40402 },
      'GET /subjects/s/versions/0': { error: 42202 },
      'GET /subjects/u/versions': { error: 40401 },
      'GET /subjects/:.eu:s/versions': { error: 42208 },
      'GET /schemas/ids/2': { error: 40403 },
      'GET /config': { compatibilityLevel: 'BACKWARD' },
      'GET /config/s': { error: 40408 },
      'GET /config/s?defaultToGlobal=true': { compatibilityLevel: 'BACKWARD' },
      'GET /mode': { mode: 'READWRITE' },
    }
    for (const [route, expected] of Object.entries(cases))
      expect([route, await api.outcome(route)]).toEqual([route, expected])
    expect(await api.outcome('POST /subjects/t', { schema: spaced })).toMatchObject({
      id,
      version: 1,
    })
    expect(await api.outcome('POST /subjects/t', { schema: avro('y') })).toEqual({ error: 40403 })
  })

  it('says why a schema is incompatible, and rejects what it would ignore', async () => {
    const api = open()
    await api.register('s', avro('x'))
    await expect(api.register('s', avro('x', 'y'))).rejects.toThrow(
      /^409: .*version 1.*R\.y.*default/,
    )
    await expect(api.register('s', '{}', { schemaType: 'JSON' })).rejects.toThrow(/^409: .*is AVRO/)
    await expect(api.register('s', '{')).rejects.toThrow(/^42201/)
    await expect(
      api.register('s', avro('x'), { ruleSet: { domainRules: [{ name: 'a' }] } }),
    ).rejects.toThrow(/ruleSet/)
    expect(
      await api.register('s', avro('x'), { ruleSet: null, metadata: {}, references: null }),
    ).toBe(1)
    for (const path of ['', '/1', '/latest']) {
      const route = `POST /compatibility/subjects/s/versions${path}`
      expect(await api.outcome(route, { schema: avro('x', 'y?') })).toEqual({ is_compatible: true })
      expect(await api.outcome(`${route}?verbose=true`, { schema: avro('y') })).toEqual({
        is_compatible: false,
        messages: [expect.stringContaining('R.y')],
      })
    }
  })

  it('keeps a referenced version until its referrers are gone, and decodes through it', async () => {
    const api = open()
    const references = [{ name: 'R', subject: 'inner', version: -1 }]
    const outer = JSON.stringify({
      type: 'record',
      name: 'Outer',
      fields: [{ name: 'r', type: 'R' }],
    })
    await expect(api.register('t-value', outer, { references })).rejects.toThrow(/^42201: .*inner/)
    await api.register('inner', avro('x'))
    const id = await api.register('t-value', outer, { references })
    expect(await api.outcome('GET /subjects/inner/versions/1/referencedby')).toEqual([id])
    expect(await api.outcome('DELETE /subjects/inner')).toEqual({ error: 42206 })
    await api.call('DELETE /subjects/t-value')
    expect(await api.outcome('DELETE /subjects/inner')).toEqual([1])
    expect(await api.outcome('DELETE /subjects/inner?permanent=true')).toEqual({ error: 42206 })
    const records = [{ key: null, value: framed(id, [2]) }]
    expect(await (await client()).admin().decodeRecords('t', records)).toMatchObject([
      { value: { json: '{"r":{"x":1}}' } },
    ])
  })

  it('keeps ids in the import mode, and continues above them', async () => {
    const api = open()
    const guid = '00000000-0000-4000-8000-000000000001'
    await api.register('s', avro('x'))
    await expect(api.register('t', avro('y'), { id: 70 })).rejects.toThrow(/^42205/)
    expect(await api.outcome('PUT /mode', { mode: 'IMPORT' })).toEqual({ error: 42205 })
    await api.call('PUT /mode/t', { mode: 'IMPORT' })
    await expect(api.register('t', avro('y'))).rejects.toThrow(/^42205/)
    await expect(api.register('t', avro('y'), { id: 1 })).rejects.toThrow(
      /^42205: Schema id 1 already/,
    )
    expect(await api.register('t', avro('y'), { id: 70, version: 5, guid })).toBe(70)
    expect(await api.register('t', avro('z'), { id: 60, version: 3 })).toBe(60)
    expect(await api.outcome('GET /subjects/t/versions')).toEqual([3, 5])
    expect(await api.outcome(`GET /schemas/guids/${guid}`)).toEqual({ guid, schema: avro('y') })
    expect([await api.register('u', avro('y')), await api.register('v', avro('w'))]).toEqual([
      70, 71,
    ])
    await api.call('PUT /mode', { mode: 'READONLY' })
    expect(await api.register('u', avro('y'))).toBe(70)
    await expect(api.register('u', avro())).rejects.toThrow(/^42205: .*read-only/)
    expect(await api.outcome('DELETE /subjects/u')).toEqual({ error: 42205 })
  })

  it('rejects an invalid default, unless the schema was imported', async () => {
    const api = open()
    const schema = avro('x?').replace(':0', ':"null"')
    await expect(api.register('s', schema)).rejects.toThrow(/^42201: .*default/)
    await api.call('POST /subjects/s/versions?force=true', { schema, id: 7 })
    expect(await api.register('s', ` ${schema}`)).toBe(7)
    expect(await api.register('s', avro('x?'))).toBe(8)
  })

  it('compares a pattern that would take exponential time', async () => {
    const api = open()
    const register = (properties: object): Promise<number> =>
      api.register(
        's',
        JSON.stringify({
          type: 'object',
          properties,
          patternProperties: { '^(a+)+$': { type: 'string' } },
        }),
        { schemaType: 'JSON' },
      )
    await register({})
    await expect(register({ [`${'a'.repeat(50)}!`]: { type: 'string' } })).rejects.toThrow(/^409/)
  })

  it('deletes a subject whose rows do not fit into one commit', async () => {
    const api = open()
    const count = 400
    await api.call('PUT /config', { compatibility: 'NONE' })
    for (let i = 0; i < count; i++) await api.register('s', avro(`f${i}?`))
    await api.call('DELETE /subjects/s')
    expect(await api.outcome('DELETE /subjects/s?permanent=true')).toHaveLength(count)
    expect(await (await client()).admin().listTables()).toMatchObject([{ rows: 2 }])
  })

  it("decodes only the ids of a topic's own subject, and leaves a topic without one alone", async () => {
    const api = open()
    const [own, foreign] = [
      await api.register('t-value', avro('x')),
      await api.register('u-value', avro('secret')),
    ]
    const producer = (await client()).producer()
    for (const topic of ['t', 'plain'])
      for (const id of [own, foreign])
        await producer.send(topic, { value: framed(id, [2]) }, { partition: 0 })
    const read = async (topic: string): Promise<unknown> => {
      const response = await fetch(
        httpUrl(broker(), `/topics/${topic}/records?as=json&from=beginning`),
      )
      return ((await response.json()) as { records: Record<string, unknown>[] }).records.map(
        each => each['valueError'] ?? each['valueSchema'],
      )
    }
    expect(await read('t')).toEqual([
      { type: 'AVRO', id: own },
      `schema ${foreign}: not a version of subject t-value`,
    ])
    expect(await read('plain')).toEqual([undefined, undefined])
  })

  it('rejects a schema that is too large or too deep, while other clients continue', async () => {
    const api = open()
    const large = avro(...Array.from({ length: 20_000 }, (_, i) => `field${i}`))
    const deep = `${'{"type":"array","items":'.repeat(5000)}"int"${'}'.repeat(5000)}`
    const outcomes = await Promise.allSettled(
      [large, deep, avro('x')].map((schema, i) => api.register(`s${i}`, schema)),
    )
    expect(outcomes).toMatchObject([
      { reason: { message: expect.stringMatching(/^42209: .*registeredBytesMax/) } },
      { reason: { message: expect.stringMatching(/^42201: .*Max/) } },
      { value: 1 },
    ])
  })
})
