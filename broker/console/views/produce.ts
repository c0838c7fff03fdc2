// The dialog that produces a record.

import { field, h } from '../dom.ts'
import { actionButton, checkbox, type DialogAction, input } from '../forms.ts'
import { givenText, nonNegativeInteger } from '../typed-values.ts'
import type { ViewContext } from '../view.ts'

export function produceButton(context: ViewContext, topic: string): HTMLElement {
  const key = input('key', { placeholder: 'none' })
  const partition = input('partition', { inputmode: 'numeric', placeholder: 'automatic' })
  const value = h('textarea', { name: 'value', rows: 5, spellcheck: 'false' })
  const headers = h('textarea', {
    name: 'headers',
    rows: 2,
    placeholder: 'name: value, one per line',
  })
  const tombstone = input('tombstone', {
    onchange: () => {
      value.disabled = tombstone.checked
    },
  })
  const action: DialogAction = {
    title: `Produce a record to ${topic}`,
    submit: 'Send',
    staysOpen: true,
    body: [
      field('Key', key, true),
      field('Partition', partition),
      field('Value', value, true),
      checkbox('Tombstone (null value)', tombstone),
      field('Headers', headers, true),
    ],
    run: async () => {
      const record = {
        key: key.value === '' ? null : key.value,
        value: tombstone.checked ? null : value.value,
        headers: headersOf(headers.value),
      }
      const options =
        givenText(partition) === '' ? {} : { partition: nonNegativeInteger(partition.value) }
      // Producing to a topic that does not exist would create it.
      await context.client.admin().describeTopic(topic)
      const producer = context.client.producer()
      try {
        const ack = await producer.send(topic, record, options)
        return `Written to partition ${ack.partition} at offset ${ack.offset}.`
      } finally {
        await producer.close()
      }
    },
  }
  return actionButton(context, 'Produce a record', () => action, { isMain: true })
}

/** Parses lines of `name: value` or `name=value`. Names may repeat. @throws Error with a message for the user */
function headersOf(text: string): readonly (readonly [string, string])[] {
  const lines = text.split('\n').filter(line => line.trim() !== '')
  return lines.map(line => {
    // In `a:b=c`, either sign could end the name.
    const [, name, value = ''] = /^\s*([^:=\s][^:=]*)(?:=|:\s|:(?!.*=))(.*)$/s.exec(line) ?? []
    if (name === undefined) throw new Error(`"${line}" is not a header: write it as "name: value"`)
    return [name.trim(), value.trim()]
  })
}
