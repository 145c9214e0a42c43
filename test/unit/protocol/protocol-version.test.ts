// Holds every message against released-shapes.txt, the record of the last release. Between releases
// that file does not change: a feature of a newer version has to account for each difference.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type FeatureRow, FEATURES, laterFieldsOf } from '../../../src/protocol/features.ts';
import { PROTOCOLS } from '../../../src/protocol/version.ts';
import { VERSION } from '../../../src/util/index.ts';
import { LOCAL, presentShapes, type Shapes, TRIMMED } from './shapes.ts';

const RECORD = fileURLToPath(new URL('released-shapes.txt', import.meta.url));
const [heading = '', ...recordedLines] = readFileSync(RECORD, 'utf8').trimEnd().split('\n');
const [, release, protocol] = /^Release (\S+), protocol (\d+)/.exec(heading) ?? [];
const releasedProtocol = Number(protocol);
const released: Shapes = new Map(
  recordedLines.map((line) => line.split(/: (.*)/, 2) as [string, string]),
);
const present = presentShapes();

const features: [string, FeatureRow][] = Object.entries(FEATURES);
const unreleasedFeatures = features.flatMap(([, row]) => (row.since > releasedProtocol ? row : []));

/** A place as a feature names it: without the kinds of unions, and without the marks of lists. */
const plain = (place: string): string => place.replaceAll(/\([^)]*\)|\[\d*\]/g, '');
const parentOf = (place: string): string => place.replace(/[ .=([][^ .=([]*$/, '');
const trimmedPlacesOf = (row: FeatureRow): string[] =>
  [...TRIMMED].flatMap((type) => laterFieldsOf(row, type).map((field) => `${type} ${field}`));

/** What the features up to a version say of themselves. The record keeps it beside the shapes. */
const featureShapes = (newest: number): Shapes =>
  new Map(
    features
      .filter(([, { since }]) => since <= newest)
      .flatMap(([name, row]) =>
        [`feature ${name}`, ...trimmedPlacesOf(row).map((place) => `later ${place}`)].map(
          (place) => [place, `since ${row.since}`] as const,
        ),
      ),
  );

interface Difference {
  readonly place: string;
  readonly before: string | undefined;
  readonly now: string | undefined;
}

/** Of a place that has come or gone, the places inside are left out. */
function differencesBetween(before: Shapes, now: Shapes): Difference[] {
  const isOnOneSide = (place: string): boolean => before.has(place) !== now.has(place);
  return [...new Set([...before.keys(), ...now.keys()])]
    .filter((place) => before.get(place) !== now.get(place) && !isOnOneSide(parentOf(place)))
    .map((place) => ({ place, before: before.get(place), now: now.get(place) }));
}

const differences = differencesBetween(
  released,
  new Map([...featureShapes(releasedProtocol), ...present]),
);
const isOfFeatures = ({ place }: Difference): boolean => /^(feature|later) /.test(place);
const isLocal = ({ place }: Difference): boolean => place.startsWith(LOCAL);
const isNewField = ({ place, before }: Difference): boolean =>
  before === undefined && /^\S+ ([^=]*\.)?\w+$/.test(place);

/** A sender of the last release is refused if a field is new and required, or has become required. */
function isNewlyRequired(difference: Difference): boolean {
  const { before, now } = difference;
  const couldBeAbsent = isNewField(difference) || before?.startsWith('optional') === true;
  return couldBeAbsent && now?.startsWith('optional') === false;
}

function hasUnreleasedFeature(difference: Difference): boolean {
  const { place } = difference;
  // A new field of a link's message must be trimmed, since version 1 closes the link over it.
  const mustBeTrimmed = isNewField(difference) && TRIMMED.has(place.split(' ')[0] ?? '');
  return unreleasedFeatures.some((row) =>
    mustBeTrimmed ? trimmedPlacesOf(row).includes(plain(place)) : row.unguarded?.includes(place),
  );
}

const lineOf = ({ place, before, now }: Difference): string =>
  `${place}: ${before ?? 'absent'} -> ${now ?? 'absent'}`;

const ADD_FEATURE = `Add a feature with \`since: ${releasedProtocol + 1}\` to FEATURES of src/protocol/features.ts.`;
const RULES = [
  {
    rule: 'a feature of a newer version accounts for each change of a message between nodes',
    faults: differences.filter(
      (one) => !isOfFeatures(one) && !isLocal(one) && !hasUnreleasedFeature(one),
    ),
    remedy: `These differ from release ${release}. ${ADD_FEATURE} Name a new field of a link's message
in its \`load\`, \`context\`, \`record\` or \`fields\`, without the parentheses and brackets, so that earlier nodes are not sent it.
Name any other change in its \`unguarded\`, as it stands here before the colon, and let the sender ask \`hasFeature\`.`,
  },
  {
    rule: 'no message needs a field that the last release may leave out',
    faults: differences.filter((one) => !isOfFeatures(one) && isNewlyRequired(one)),
    remedy: `Release ${release} does not send these. Make them \`.optional()\`, or \`later\` in LOAD_FIELDS.`,
  },
  {
    rule: 'the features of released versions stay as they are',
    faults: differences.filter(isOfFeatures),
    remedy: `Protocol ${releasedProtocol} is released, and its nodes know nothing more or less. ${ADD_FEATURE}`,
  },
  {
    rule: 'the messages between clients, daemon and runner only grow',
    faults: differences.filter((one) => isLocal(one) && one.before !== undefined),
    remedy: `After an update, a process of release ${release} may be at the other end. Add an optional field instead.
If both releases do get along, change these lines of released-shapes.txt by hand, and say why in the commit.`,
  },
];

test.each(RULES.map((one) => [one.rule, one] as const))('%s', (_, { faults, remedy }) => {
  expect(faults.map(lineOf), remedy).toEqual([]);
});

test('each field that a feature names is in a message', () => {
  const plainPlaces = new Set([...present.keys()].map(plain));
  const unknown = features.flatMap(([, row]) => [
    ...Object.keys(row.fields ?? {}).filter((type) => !TRIMMED.has(type)),
    ...trimmedPlacesOf(row).filter((place) => !plainPlaces.has(place)),
  ]);
  expect(unknown).toEqual([]);
});

test('the record is that of the version in package.json', async () => {
  if (release === VERSION) return;

  // Recording must not turn a change that breaks a rule into a part of a release.
  expect(RULES.flatMap(({ faults }) => faults).length, 'Mend the other failures first.').toBe(0);
  const lines = [...featureShapes(PROTOCOLS.newest), ...present].map((entry) => entry.join(': '));
  const text = [`Release ${VERSION}, protocol ${PROTOCOLS.newest}`, ...lines.toSorted(), ''];
  await expect(text.join('\n')).toMatchFileSnapshot(
    RECORD,
    'For a release, record its messages: npx vitest run protocol-version --update',
  );
});
