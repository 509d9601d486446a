// Checks that every setting of Grafana's schema is classified exactly once in the table that nodes use to
// warn about ignored settings.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

const pathOf = (relative) => fileURLToPath(new URL(relative, import.meta.url));
const tableOf = (name) =>
  JSON.parse(readFileSync(pathOf(`../../node/features/dashboards/format/${name}.json`)));
const typesOf = (folder) => pathOf(`node_modules/@grafana/schema/dist/types/raw/${folder}/x/types.gen.d.ts`);

const SETTINGS = tableOf('settings');
/** The alert list is left out, because Grafana's schema doesn't describe it. */
const PANELS = Object.keys(tableOf('supported').panels).filter((type) => type !== 'alertlist');
const PARTS = {
  dashboard: 'Dashboard',
  variable: 'VariableModel',
  annotation: 'AnnotationQuery',
  link: 'DashboardLink',
  panel: 'Panel',
  field: 'FieldConfig',
  threshold: 'Threshold',
  matcher: 'MatcherConfig',
  transformation: 'DataTransformerConfig',
};
/** Settings that Grafana reads, although the Classic schema lacks them. */
const UNDECLARED = { annotation: ['mappings', 'target.timeRegion'], panel: ['timeTo'] };

const panelTypesOf = (type) =>
  typesOf(`composable/${type === 'dashlist' ? 'dashboardlist' : type.replace('-', '')}/panelcfg`);
const program = ts.createProgram([typesOf('dashboard'), ...PANELS.map(panelTypesOf)], {
  module: ts.ModuleKind.ESNext,
  moduleResolution: ts.ModuleResolutionKind.Bundler,
  lib: ['lib.es5.d.ts'],
  types: [],
});
const checker = program.getTypeChecker();

/** The path of each value in a type. Lists, maps and unions count as one value. */
function leavesOf(type, prefix) {
  return checker.getPropertiesOfType(type).flatMap((property) => {
    const inner = checker.getNonNullableType(checker.getTypeOfSymbol(property));
    const path = prefix + property.name;
    const isNested = inner.flags & ts.TypeFlags.Object && !checker.isArrayType(inner);
    const leaves = isNested ? leavesOf(inner, `${path}.`) : [];
    return leaves.length > 0 ? leaves : [path];
  });
}

function declaredIn(file, name, prefix = '') {
  const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)));
  const symbol = exported.find((each) => each.name === name);
  return symbol ? leavesOf(checker.getDeclaredTypeOfSymbol(symbol), prefix) : [];
}

function check(part, declared) {
  assert.ok(declared.length > 0, 'the schema has no settings');
  const { honoured, looks, warned } = SETTINGS[part];
  const listed = [...honoured, ...looks, ...Object.keys(warned)];
  // An entry of the table also covers the settings that are nested within it.
  const covers = (entry, path) => path === entry || path.startsWith(`${entry}.`);
  const all = [...declared, ...(UNDECLARED[part] ?? [])];
  const countOf = (path) => listed.filter((entry) => covers(entry, path)).length;
  assert.deepEqual(
    {
      missing: all.filter((path) => countOf(path) === 0),
      repeated: all.filter((path) => countOf(path) > 1),
      unknown: listed.filter((entry) => !all.some((path) => covers(entry, path))),
    },
    { missing: [], repeated: [], unknown: [] },
  );
}

test('the table has the parts of a file and the types of panels', () => {
  assert.deepEqual(Object.keys(SETTINGS).sort(), [...Object.keys(PARTS), ...PANELS, 'alertlist'].sort());
});

for (const [part, name] of Object.entries(PARTS))
  test(`each setting of the part ${part} has one class`, () =>
    check(part, declaredIn(typesOf('dashboard'), name)));

for (const type of PANELS)
  test(`each setting of the panel type ${type} has one class`, () => {
    const file = panelTypesOf(type);
    check(type, [...declaredIn(file, 'Options'), ...declaredIn(file, 'FieldConfig', 'custom.')]);
  });
