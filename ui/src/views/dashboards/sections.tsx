// The rows of a dashboard, and the grids of their panels.

import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import { Empty, Notes } from '../../components';
import { panelOf } from '../../dashboard/edit';
import { heightOf, tabletColumns } from '../../dashboard/grid';
import type { Model, Panel } from '../../dashboard/model';
import { text } from '../../dashboard/read';
import { type Instance, layoutOf, MAX_COPIES, MAX_REPEATS, type ShownSection } from '../../dashboard/repeats';
import { count, plural } from '../../units';
import { setParams, toggled, urlOf, useUrlState } from '../../url_state';
import { type Arranging, useArranging } from './arrange';
import type { Context } from './context';
import type { Checked } from './drafts';
import { PanelView, titleOf } from './panel';
import { Glyph } from './parts';

export interface Editing {
  onArrange: (model: Model) => void;
  /** The entries of a panel's menu. */
  menuOf: (panel: Panel, close: () => void) => ComponentChildren;
}

interface SectionsProps {
  checked: Checked;
  context: Context;
  editing: Editing | undefined;
}

/**
 * Returns the URL of this dashboard with only the panel `viewPanel`, or with all panels if that is undefined.
 */
function urlWithPanel(params: URLSearchParams, viewPanel: string | undefined): string {
  return urlOf('dashboards', {
    ...Object.fromEntries([...params.keys()].map((name) => [name, params.getAll(name)])),
    viewPanel,
    panelId: undefined,
  });
}

function Cell({
  instance,
  checked,
  context,
  editing,
  arranging,
}: SectionsProps & { instance: Instance; arranging: Arranging }) {
  const { params } = useUrlState();
  const { key, panel, box, scope } = instance;
  const handle = editing && (
    <button
      type="button"
      class="dash-handle"
      data-handle={panel.id}
      aria-label={`Move or resize ${titleOf(panel.json, scope) || 'the panel'}`}
      aria-describedby="dash-arrange-help"
      onPointerDown={(event) => arranging.startDrag(event, panel, false)}
      onKeyDown={(event) => arranging.pressKey(event, panel)}
    >
      <Glyph name="move" />
    </button>
  );
  const menu = (close: () => void) =>
    editing ? editing.menuOf(panel, close) : <a href={urlWithPanel(params, key)}>View alone</a>;
  const isFigure = box.w <= 6 && /(stat|gauge)(-panel)?$/.test(text(panel.json['type']));
  return (
    <div
      class={`dash-cell ${box.w < 4 ? 'is-narrow' : ''} ${isFigure ? 'is-figure' : ''} ${arranging.draggedId === panel.id ? 'is-dragged' : ''}`}
      style={{
        '--column': box.x + 1,
        '--row': box.y + 1,
        '--columns': box.w,
        '--rows': box.h,
        '--tablet-columns': tabletColumns(box),
        '--lines': Math.max(1, Math.min(3, box.h - 1)),
      }}
    >
      <PanelView
        id={panel.id}
        json={panel.json}
        missing={checked.missing.get(panel.id)}
        {...{ scope, context, handle, menu }}
      />
      {editing && (
        <div class="dash-corner" onPointerDown={(event) => arranging.startDrag(event, panel, true)} />
      )}
    </div>
  );
}

function Section({
  section,
  index,
  ...props
}: SectionsProps & { section: ShownSection; index: number; arranging: Arranging }) {
  const { key, row, instances } = section;
  const isToggled = useUrlState().params.getAll('row').includes(key);
  const hasMoved = !!props.editing && instances.some(({ panel }) => panel.id === props.arranging.movedId);
  const isOpen = !row || hasMoved || (row.panel.json['collapsed'] === true) === isToggled;
  return (
    <>
      {row && (
        <h2 class="dash-row">
          <button
            type="button"
            aria-expanded={isOpen}
            onClick={() => setParams(toggled('row', key), { replace: true })}
          >
            <Glyph name="down" />
            <bdi>{titleOf(row.panel.json, row.scope) || 'Row'}</bdi>
            {!isOpen && <span class="faint">{plural(instances.length, 'panel')}</span>}
          </button>
        </h2>
      )}
      {isOpen && (
        <div class="dash-grid" data-section={index} style={{ '--height': heightOf(instances) }}>
          {instances.map((instance) => (
            <Cell key={instance.key} instance={instance} {...props} />
          ))}
        </div>
      )}
    </>
  );
}

function Alone({ instance, checked, context }: SectionsProps & { instance: Instance | undefined }) {
  const { params } = useUrlState();
  return (
    <>
      <a class="dash-back" href={urlWithPanel(params, undefined)}>
        Show all panels
      </a>
      {instance ? (
        <div class="dash-alone" key={instance.key}>
          <PanelView
            id={instance.panel.id}
            json={instance.panel.json}
            missing={checked.missing.get(instance.panel.id)}
            scope={instance.scope}
            context={context}
          />
        </div>
      ) : (
        <Empty>
          The dashboard has no panel with the id {params.get('viewPanel') ?? params.get('panelId')}.
        </Empty>
      )}
    </>
  );
}

export function Sections(props: SectionsProps) {
  const { checked, context, editing } = props;
  const arranging = useArranging(checked.model, (model) => editing?.onArrange(model));
  const { shown, movedId } = arranging;
  const { params } = useUrlState();
  const { sections, cut } = useMemo(
    () => layoutOf(shown.sections, context.scope, !!editing),
    [shown, context, !editing],
  );
  // Grafana's newer links have `panel-` before the id.
  const viewed = (params.get('viewPanel') ?? params.get('panelId'))?.replace(/^panel-/, '');
  if (viewed && !editing)
    return (
      <Alone
        instance={sections.flatMap(({ instances }) => instances).find(({ key }) => key === viewed)}
        {...props}
      />
    );
  const box = editing && movedId && panelOf(shown, movedId)?.box;
  const limits = `${MAX_REPEATS} copies of one, and ${count(MAX_COPIES)} in all`;
  return (
    <div class={`dash-sections ${editing ? 'is-editing' : params.has('autofitpanels') ? 'is-fitted' : ''}`}>
      <Notes
        notes={cut.map(
          (name) => `Not all values of $${name} have their panel: the limit is ${limits}. Select fewer.`,
        )}
      />
      {sections.length === 0 && <Empty>This dashboard has no panels yet.</Empty>}
      {sections.map((section, index) => (
        <Section key={section.key} {...{ section, index, arranging, ...props }} />
      ))}
      <p class="unseen" role="status">
        {box && `Column ${box.x + 1}, row ${box.y + 1}, ${box.w} wide, ${box.h} high`}
      </p>
    </div>
  );
}
