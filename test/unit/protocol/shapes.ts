// Describes every message as text, with one line for each field, so that a change can be read.
import { z } from 'zod';
import { apiHelloSchema, apiRequestSchema } from '../../../src/protocol/control-requests.ts';
import { FROZEN_SCHEMAS } from '../../../src/protocol/frozen.ts';
import { FAMILIES } from '../../../src/protocol/peer-messages.ts';
import { fromRunnerSchema, toRunnerSchema } from '../../../src/protocol/runner.ts';
import * as gitCalls from '../../../src/protocol/sync/git-calls.ts';
import {
  addressedCallSchema,
  answerSchema,
  TREE_ANSWERS,
} from '../../../src/protocol/sync/tree-calls.ts';

type Shape = z.core.JSONSchema.JSONSchema;

/**
 * What each place accepts. A place is a message and the path to a field, such as
 * `query.ask question(find).prefix`: the parentheses choose one kind of a union. A word of an enum
 * is a place, too: `job.cancel signal=SIGINT`. Refinements do not show.
 */
export type Shapes = ReadonlyMap<string, string>;

const named = (prefix: string, exports: object): [string, z.ZodType][] =>
  Object.entries(exports).flatMap(([name, value]) =>
    value instanceof z.ZodType ? [[`${prefix}.${name.replace(/Schema$/, '')}`, value]] : [],
  );

/** The messages of a link that are not frozen, by their type. */
const linkMessages = (): [string, z.ZodType][] =>
  Object.values(FAMILIES)
    .filter((family) => !Object.values<z.ZodType>(FROZEN_SCHEMAS).includes(family))
    .flatMap((family) =>
      ('options' in family ? family.options : [family]).map((one) => [one.shape.t.value, one]),
    ) as [string, z.ZodType][];

/** What nodes of one protocol, and a daemon and its clients, send each other. */
export const shapesOfProtocol = (): Shapes =>
  shapesOf([
    ...linkMessages(),
    ...named('tree', { call: addressedCallSchema, reply: answerSchema }),
    ...named('tree.answer', TREE_ANSWERS),
    ...named('git', gitCalls),
    ...named('local', { request: apiRequestSchema }),
  ]);

/** What passes between different protocols. A runner outlives the upgrade of its daemon. */
export const frozenShapes = (): Shapes =>
  shapesOf([
    ...named('frozen', FROZEN_SCHEMAS),
    ...named('local', { hello: apiHelloSchema }),
    ...named('local', { toRunner: toRunnerSchema, fromRunner: fromRunnerSchema }),
  ]);

function shapesOf(messages: readonly [string, z.ZodType][]): Shapes {
  const places = messages.flatMap(([name, schema]) =>
    placesOf(z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' }), `${name} `),
  );
  const shapes = new Map(places.map(([place, text]) => [place.replace(' .', ' ').trim(), text]));
  // Several requests have a job's spec. It is listed once, with `submit`.
  const isRepeated = ([place, text]: [string, string]): boolean => {
    const ofSubmit = place.replace(/(?<=^local\.request )\(\w+\)(?=\.params\.spec\.)/, '(submit)');
    return ofSubmit !== place && shapes.get(ofSubmit) === text;
  };
  return new Map([...shapes].filter((entry) => !isRepeated(entry)));
}

/** The keys that have places of their own, or that change no message. */
const UNSHOWN = new Set([
  'type',
  'properties',
  'required',
  'additionalProperties',
  'items',
  'prefixItems',
  'anyOf',
  'oneOf',
  'enum',
  'readOnly',
  '$schema',
]);

const limitsOf = (shape: Shape): string[] =>
  Object.entries(shape)
    .filter(([key]) => !UNSHOWN.has(key))
    .filter(([, value]) => value !== Number.MAX_SAFE_INTEGER && value !== Number.MIN_SAFE_INTEGER)
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`)
    .toSorted();

function placesOf(shape: Shape, place: string, presence: string[] = []): [string, string][] {
  const choices = shape.anyOf ?? shape.oneOf ?? [];
  const nonNull = choices.filter(({ type }) => type !== 'null');
  if (choices.length === 2 && nonNull.length === 1)
    return placesOf(nonNull[0] ?? {}, place, [...presence, 'nullable']);

  const { properties = {}, required = [], items, prefixItems = [], additionalProperties } = shape;
  const untyped = choices.length > 0 ? 'union' : 'any';
  const type = shape.enum === undefined ? (shape.type ?? untyped) : 'enum';
  const inner = (of: unknown, step: string, more: string[] = []): [string, string][] =>
    typeof of === 'object' ? placesOf(of as Shape, place + step, more) : [];
  return [
    [place, [...presence, type, ...limitsOf(shape)].join(' ')],
    ...(shape.enum ?? []).map((word): [string, string] => [`${place}=${word}`, 'word']),
    ...choices.flatMap((choice, at) => inner(choice, `(${kindOf(choice, choices) ?? at})`)),
    ...Object.entries(properties).flatMap(([name, field]) =>
      inner(field, `.${name}`, required.includes(name) ? [] : ['optional']),
    ),
    ...prefixItems.flatMap((item, at) => inner(item, `[${at}]`)),
    ...inner(items, '[]'),
    ...inner(additionalProperties, '.*'),
  ];
}

/** The constant that tells a choice of a union from the others, if there is one. */
function kindOf(choice: Shape, choices: readonly Shape[]): string | undefined {
  const constantOf = (shape: Shape, name: string): unknown =>
    (shape.properties?.[name] as Shape | undefined)?.const;
  const kinds = Object.keys(choice.properties ?? {}).flatMap((name) => {
    const kind = constantOf(choice, name);
    const sharers = choices.filter((other) => constantOf(other, name) === kind);
    return kind !== undefined && sharers.length === 1 ? [String(kind)] : [];
  });
  return kinds[0];
}
