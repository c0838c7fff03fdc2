// The errors of `logloom import` that concern Kafka (docs/reference/import.md, "Errors").

import { KafkaError } from '../../../loglets/kafka/errors.ts'
import { LogloomError } from '../../../wire/errors.ts'

type Code = 'SOURCE_UNAVAILABLE' | 'SOURCE_CORRUPT' | 'SOURCE_CHANGED' | 'SOURCE_ACTIVE'

export class ImportError extends Error {
  override readonly name = 'ImportError'
  readonly code: Code
  readonly hint: string
  /** Set if the other topics are not affected. */
  readonly topic: string | undefined

  constructor(code: Code, message: string, hint: string, topic?: string) {
    super(message)
    this.code = code
    this.hint = hint
    this.topic = topic
  }
}

/** The copy no longer matches its source, and cannot be continued. */
export function sourceChanged(topic: string, reason: string): ImportError {
  const hint = `discard the copy with --topic ${topic} --drop, and import it again`
  return new ImportError('SOURCE_CHANGED', reason, hint, topic)
}

export function sourceCorrupt(place: string, reason: string): ImportError {
  const hint = "repair that partition in Kafka, or delete the record with Kafka's own tools"
  return new ImportError('SOURCE_CORRUPT', `${place}: ${reason}`, hint)
}

const permissionsHint =
  'allow the Kafka user Describe, DescribeConfigs and Read on the topics, and Describe on the groups'

/** The Kafka client and the credential files word their remedies for a broker's settings. */
export function forCommandLine(error: unknown): unknown {
  if (error instanceof LogloomError && /^kafka\w+File$/.test(String(error.details['key']))) {
    const hint = withFlags(error.hint)
    return new LogloomError('INVALID_CONFIG', withFlags(error.message), error.details, { hint })
  }
  if (!(error instanceof KafkaError)) return error
  const [, denied] = /^(.*_AUTHORIZATION_FAILED)/s.exec(error.message) ?? []
  if (denied !== undefined) return new ImportError('SOURCE_UNAVAILABLE', denied, permissionsHint)
  const hint = 'an import resumes when you repeat its command'
  return new ImportError('SOURCE_UNAVAILABLE', withFlags(error.message), hint)
}

function withFlags(text: string): string {
  const flagOf = (name: string): string => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`
  return text
    .replace(/\bkafka(Auth|Tls\w+)File\b/g, flagOf)
    .replace(/ (on every|from this) broker| by the user that runs the broker/g, '')
}
