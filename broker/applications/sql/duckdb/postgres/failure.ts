// An error in one of our own expressions. DuckDB's `error()` is volatile, which some clauses do not allow.

import { defineTextFunction } from '../types/text-function.ts'

defineTextFunction('logloom_fail', () => message => {
  throw new Error(message)
})

/** An expression of any type that fails if it is evaluated. @param message in SQL */
export const failure = (message: string): string =>
  `case when logloom_fail(${message}, '{}') is null then null end`
