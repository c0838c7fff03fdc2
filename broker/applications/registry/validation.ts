// The write rules of the registry: a topic can require that its records name a schema of its subjects, and only the
// registry writes its own table. The payload of a record is not checked against the schema.

import { LogloomError } from '../../../wire/errors.ts'
import { registryTable } from '../../../wire/registry.ts'
import {
  parseSchemaId,
  type RecordField,
  recordFields,
  type SchemaId,
  schemaIdOf,
} from '../../../wire/schemas.ts'
import type { TopicSettings } from '../../core/config/topic-settings.ts'
import { schemaValidationLevel } from '../../core/state/feature-level.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { RecordRule, ServiceRules } from '../../service/topic-hooks.ts'
import type { Catalog } from './catalog.ts'
import { isLive } from './rows.ts'

const settingNames = {
  key: 'logloom.key.schema.validation',
  value: 'logloom.value.schema.validation',
} as const

export const validationSettings: TopicSettings = Object.fromEntries(
  recordFields.map(field => [
    settingNames[field],
    {
      type: 'boolean',
      default: 'false',
      values: ['true', 'false'],
      doc: `Each ${field} that is not null must name a schema of the subject TOPIC-${field}.`,
    },
  ]),
)

export function registryRules(
  { broker, settings }: ApplicationContext,
  catalog: Catalog,
): ServiceRules {
  return {
    checkChange(command) {
      if (command.type === 'createTopic' && command.topic === registryTable) throw notWritable()
      const key =
        'config' in command &&
        Object.values(settingNames).find(name => command.config[name] === 'true')
      if (!key) return
      // An older broker would store the setting, but not enforce it.
      broker.levels.require(`the topic setting ${key}`, schemaValidationLevel)
      if (settings.schemaRegistryUrl === '' || command.type === 'restoreTopic') return
      const hint = 'copy its schemas with `logloom import`, and remove schemaRegistryUrl'
      throw new LogloomError(
        'INVALID_CONFIG',
        `${key} needs the built-in registry, but the broker uses another one`,
        { key },
        { hint },
      )
    },
    recordRule({ name, config }) {
      if (name === registryTable) throw notWritable()
      if (config[settingNames.key] !== 'true' && config[settingNames.value] !== 'true')
        return undefined
      const rules = recordFields
        .filter(field => config[settingNames[field]] === 'true')
        .map(field => fieldRule(catalog, name, field))
      return record => rules[0]?.(record) ?? rules[1]?.(record)
    },
  }
}

function fieldRule(catalog: Catalog, topic: string, field: RecordField): RecordRule {
  const subject = `${topic}-${field}`
  const setting = settingNames[field]
  const accepted = new Set<SchemaId>()
  let live: { readonly revision: string; readonly ids: ReadonlySet<number> } | undefined
  return record => {
    if (record[field] === null) return undefined
    const source = schemaIdOf(record, field)
    if (source === undefined)
      return `its ${field} names no schema, which ${topic} requires (${setting}): use a registry's serializer`
    const id = parseSchemaId(source)
    if (accepted.has(id)) return undefined
    const { revision } = catalog
    if (live?.revision !== revision)
      live = {
        revision,
        ids: new Set(
          catalog
            .subject(subject)
            .versions.filter(isLive)
            .map(([, each]) => each),
        ),
      }
    const { ids } = live
    if (!catalog.idsOf(id).some(each => ids.has(each)))
      return `its ${field} names schema ${id}, which is no live version of ${subject} (${setting}): register it there`
    accepted.add(id)
    return undefined
  }
}

const notWritable = (): LogloomError =>
  new LogloomError(
    'POLICY_VIOLATION',
    `only the schema registry writes ${registryTable}`,
    { topic: registryTable },
    { hint: "use `logloom schema`, or the registry's HTTP API" },
  )
