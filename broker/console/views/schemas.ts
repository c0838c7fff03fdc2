// The Schemas view: lists the registry's subjects and their versions, registers a schema, and sets a subject's level.

import {
  callRegistry,
  compatibilityLevels,
  compatibilityOf,
  listVersions,
  parseReference,
  type SchemaReference,
  type SubjectVersion,
  schemaTypes,
  setCompatibility,
} from '../../../wire/registry.ts'
import { indentJson } from '../../../wire/text/json-text.ts'
import { type Column, numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { card, field, fill, h, heading, note, panel } from '../dom.ts'
import { actionButton, type DialogAction, input, select } from '../forms.ts'
import { visibleText } from '../records/row.ts'
import { href, linkColumn } from '../route.ts'
import { polled, type View, type ViewContext } from '../view.ts'

const typeOf = ({ schemaType = 'AVRO' }: SubjectVersion): string => schemaType
const schemaColumns: readonly Column<SubjectVersion>[] = [
  numberColumn('Id', each => each.id, String),
  textColumn('Format', typeOf),
]

export const schemasView: View = (context, [subject, version]) => {
  if (subject !== undefined) return showSubject(context, subject, version)
  const list = pagedTable<SubjectVersion>(
    'Subjects',
    [
      linkColumn('Subject', 'schemas', each => each.subject),
      numberColumn('Latest version', each => each.version, String),
      ...schemaColumns,
    ],
    "No schemas to show. The subject TOPIC-value holds the versions of the schema of a topic's values.",
  )
  fill(
    context.main,
    heading(
      ['Schemas'],
      actionButton(context, 'Register a schema', () => register(context), { isMain: true }),
    ),
    polled(context, () => listVersions(context.connection), list.show, panel(list.element)),
  )
}

/** Shows the text of one version, by default the latest. */
function showSubject(context: ViewContext, subject: string, version: string | undefined): void {
  const { connection } = context
  const list = pagedTable<SubjectVersion>(
    'Versions',
    [
      {
        title: 'Version',
        value: each => each.version,
        cell: each =>
          h('a', { href: href('schemas', subject, String(each.version)) }, each.version),
      },
      ...schemaColumns,
      textColumn('State', each => (each.deleted ? 'soft-deleted' : 'live')),
    ],
    'The subject has no versions.',
  )
  const [level, text] = [note(), h('div')]
  let shown: SubjectVersion | undefined
  let compatibility = ''
  const load = async () => {
    const [versions, compatibility] = await Promise.all([
      listVersions(connection, subject),
      compatibilityOf(connection, subject),
    ])
    const selected =
      version ??
      String((versions.findLast(each => !each.deleted) ?? versions.at(-1))?.version ?? 'latest')
    const call = {
      route: 'GET /subjects/{subject}/versions/{version}',
      subject,
      version: selected,
      parameters: { deleted: 'true' },
    }
    return { versions, compatibility, schema: await callRegistry<SubjectVersion>(connection, call) }
  }
  const render = (loaded: Awaited<ReturnType<typeof load>>): void => {
    const { schema } = loaded
    compatibility = loaded.compatibility
    list.show(loaded.versions.toReversed())
    fill(level, `The compatibility level is ${compatibility}.`)
    // Replacing the text would clear the user's selection.
    if (schema.id === shown?.id && schema.version === shown.version) return
    shown = schema
    const references = referenceLines(schema)
    fill(
      text,
      card(
        `Version ${schema.version}`,
        references !== '' && note(`References: ${references.replaceAll('\n', ', ')}`),
        h('pre', { tabindex: 0 }, visibleText(indented(schema))),
      ),
    )
  }
  fill(
    context.main,
    heading(
      [h('a', { href: href('schemas') }, 'Schemas'), ' / ', subject],
      actionButton(context, 'Compatibility', () => changeLevel(context, subject, compatibility)),
      actionButton(context, 'New version', () => register(context, subject, shown), {
        isMain: true,
      }),
    ),
    polled(context, load, render, panel(list.element, level), text),
  )
}

/** A new version starts as a copy of `previous`. An incompatible one stays in the form, above the reasons. */
function register(
  { connection }: ViewContext,
  subject = '',
  previous?: SubjectVersion,
): DialogAction {
  const name = input('subject', { required: true, value: subject, placeholder: 'orders-value' })
  const format = select('format', schemaTypes)
  const schema = h('textarea', { name: 'schema', rows: 12, required: true, spellcheck: 'false' })
  const references = h('textarea', {
    name: 'references',
    rows: 2,
    spellcheck: 'false',
    placeholder: 'NAME=SUBJECT:VERSION, one per line',
  })
  if (previous !== undefined) {
    format.value = typeOf(previous)
    schema.value = indented(previous)
    references.value = referenceLines(previous)
  }
  return {
    title: 'Register a schema',
    submit: 'Register',
    body: [
      field('Subject', name, true),
      field('Format', format),
      field('Schema', schema, true),
      field('References', references, true),
    ],
    run: async () => {
      const body = {
        schema: schema.value,
        schemaType: format.value,
        references: parseReferences(references.value),
      }
      const call = { route: 'POST /subjects/{subject}/versions', subject: name.value.trim(), body }
      const { id, version } = await callRegistry<SubjectVersion>(connection, call)
      return `The schema is version ${version} of ${call.subject}, with the id ${id}.`
    },
  }
}

function changeLevel({ connection }: ViewContext, subject: string, current: string): DialogAction {
  const level = select('level', compatibilityLevels)
  level.value = current
  return {
    title: `Compatibility of ${subject}`,
    submit: 'Save',
    body: [field('Level', level, true)],
    run: () =>
      setCompatibility(connection, subject, level.value).then(() => `Set the level of ${subject}.`),
  }
}

const referenceLines = ({ references = [] }: SubjectVersion): string =>
  references.map(({ name, subject, version }) => `${name}=${subject}:${version}`).join('\n')

function parseReferences(text: string): readonly SchemaReference[] {
  return text
    .split('\n')
    .filter(line => line.trim() !== '')
    .map(line => {
      const reference = parseReference(line)
      if (reference === undefined)
        throw new Error(`The reference ${line} is not NAME=SUBJECT:VERSION.`)
      return reference
    })
}

const indented = ({ schema, schemaType }: SubjectVersion): string =>
  schemaType === 'PROTOBUF' ? schema : indentJson(schema, Infinity)
