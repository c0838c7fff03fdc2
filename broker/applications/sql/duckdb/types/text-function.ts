// Registers a scalar function of ours that maps text to text.

import { connection } from '../duckdb.ts'
import { DuckDBScalarFunction, VARCHAR } from '../duckdb-api.ts'
import { cast, constant, functionCall, type Node } from '../syntax/nodes.ts'

/**
 * @param create gets the options of a call, once for each chunk; its result is not called for null
 * @returns a function that builds a call, whose options must survive `JSON.stringify`
 */
export function defineTextFunction<Options extends object>(
  name: string,
  create: (options: Options) => (text: string) => string | null,
): (operand: Node, options: Options) => Node {
  connection.registerScalarFunction(
    DuckDBScalarFunction.create({
      name,
      parameterTypes: [VARCHAR, VARCHAR],
      returnType: VARCHAR,
      mainFunction(info, input, output) {
        const { rowCount } = input
        if (rowCount === 0) return
        try {
          const texts = input.getColumnVector(0)
          const map = create(JSON.parse(input.getColumnVector(1).getItem(0) as string) as Options)
          for (let row = 0; row < rowCount; row++) {
            const text = texts.getItem(row) as string | null
            output.setItem(row, text === null ? null : map(text))
          }
          output.flush()
        } catch (error) {
          info.setError((error as Error).message)
        }
      },
    }),
  )
  return (operand, options) =>
    functionCall(name, cast(operand, 'VARCHAR'), constant(JSON.stringify(options)))
}
