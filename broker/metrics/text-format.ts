// Writes Prometheus's text format 0.0.4 as prom-client does. The text is encoded in chunks as it grows, so that no step
// handles a whole page, and the garbage collector does not have to copy its lines.

const chunkLength = 32 << 10

export type Labels = Readonly<Record<string, string | number>>
export type MetricType = 'counter' | 'gauge' | 'histogram'

export class TextWriter {
  private readonly chunks: Uint8Array[] = []
  private pending = ''

  header(name: string, type: MetricType, help: string): void {
    this.write(`# HELP ${name} ${help.replace(/[\\\n]/g, escape)}\n# TYPE ${name} ${type}\n`)
  }

  /** `labels` is a result of {@link formatLabels}. */
  sample(name: string, labels: string, value: number): void {
    this.write(`${name}${labels} ${formatValue(value)}\n`)
  }

  write(text: string): void {
    this.pending += text
    if (this.pending.length >= chunkLength) this.flush()
  }

  /** @returns all text, in UTF-8 */
  finish(): readonly Uint8Array[] {
    if (this.pending !== '') this.flush()
    return this.chunks
  }

  private flush(): void {
    this.chunks.push(Buffer.from(this.pending))
    this.pending = ''
  }
}

/** `{a="1",b="2"}`, or an empty string if there are no labels. */
export function formatLabels(labels: Labels): string {
  let text = ''
  for (const name in labels) {
    const value = String(labels[name]).replace(/["\\\n]/g, escape)
    text += `${text === '' ? '{' : ','}${name}="${value}"`
  }
  return text === '' ? '' : `${text}}`
}

function formatValue(value: number): string {
  if (Number.isFinite(value)) return String(value)
  if (Number.isNaN(value)) return 'Nan'
  return value < 0 ? '-Inf' : '+Inf'
}

function escape(character: string): string {
  return character === '\n' ? '\\n' : `\\${character}`
}
