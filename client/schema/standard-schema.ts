// Calls a Standard Schema validator (https://standardschema.dev), and turns its issues into errors that name the field.

import { invalidRequest } from '../../wire/errors.ts'
import { LogloomError } from '../../wire/index.ts'
import { formatPath, type Path } from './paths.ts'

/** The subset of Standard Schema v1 that the SDK uses. Validators must be synchronous. */
export interface StandardSchema<T, Input = unknown> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => unknown
    readonly types?: { readonly input: Input; readonly output: T } | undefined
  }
}

/** An element of `details.issues` in the error for a value that a typed topic rejects. */
export interface SchemaIssue {
  readonly message: string
  /** The keys that lead to the field. It is empty for the value itself. */
  readonly path: Path
}

export type Validation =
  | { readonly value: unknown; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

/** A validator's own issue, which may also hold the rejected data. */
interface VendorIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: unknown })[] | undefined
}

const issuesInMessageMax = 5

/** @throws INVALID_REQUEST if the validator returns a promise; the validator's own exception */
export function validate(
  topic: string,
  schema: StandardSchema<unknown>,
  value: unknown,
): Validation {
  const result = schema['~standard'].validate(value)
  if (result instanceof Promise) {
    // zod reports an exception as a rejected promise, which would end the process if it were left unhandled.
    const cause = result.catch((error: unknown) => error)
    throw invalidRequest(`the schema of ${topic} is asynchronous, or has thrown an exception`, {
      hint: 'use a synchronous schema that reports issues; `await error.cause` gives its result or exception',
      cause,
    })
  }
  const { issues } = result as { readonly issues?: readonly VendorIssue[] }
  return issues ? { issues: issues.map(toSchemaIssue) } : (result as Validation)
}

/** Like {@link validate}, for a value that the schema may not expect. An exception becomes an issue. */
export function tryValidate(
  topic: string,
  schema: StandardSchema<unknown>,
  value: unknown,
): Validation {
  try {
    return validate(topic, schema, value)
  } catch (error) {
    return { issues: [{ path: [], message: String(error) }] }
  }
}

/** An INVALID_REQUEST that lists the issues after `summary`. `details.field` is the first issue's field. */
export function schemaError(
  summary: string,
  issues: readonly SchemaIssue[],
  hint: string,
): LogloomError {
  const listed = issues
    .slice(0, issuesInMessageMax)
    .map(({ path, message }) => `${formatPath(path)}: ${message}`)
  if (issues.length > listed.length) listed.push(`and ${issues.length - listed.length} more`)
  const details = { field: formatPath(issues[0]?.path ?? []), issues }
  return new LogloomError('INVALID_REQUEST', `${summary}: ${listed.join('; ')}`, details, { hint })
}

function toSchemaIssue({ message, path = [] }: VendorIssue): SchemaIssue {
  const keys = Array.from(path, segment => (typeof segment === 'object' ? segment?.key : segment))
  return { message, path: keys.map(key => (typeof key === 'number' ? key : String(key))) }
}
