import type { Families } from '../../../broker/metrics/families.ts'
import { TextWriter } from '../../../broker/metrics/text-format.ts'
import { runUnsliced } from '../../../wire/async/time-slice.ts'

/** The text of the families, rendered without pauses. */
export function renderFamilies(families: Families): string {
  const writer = new TextWriter()
  runUnsliced(families.render(writer))
  return Buffer.concat(writer.finish()).toString()
}
