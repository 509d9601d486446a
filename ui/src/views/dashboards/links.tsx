// The links of a dashboard or a panel.

import type { Json } from '../../dashboard/frame';
import { displayed, type Scope } from '../../dashboard/interpolate';
import { addressOf } from '../../dashboard/links';
import { list, objects, text } from '../../dashboard/read';
import { listDashboards } from '../../dashboard/requests';
import { urlValuesOf, type Variable } from '../../dashboard/variables';
import { useRequest } from '../../query';
import { useTimeRange } from '../../time';
import { useUrlState } from '../../url_state';
import { Glyph, Popup } from './parts';

const MAX_LINKS = 50;

interface LinkProps {
  link: Json;
  scope: Scope;
  variables: Variable[];
}

function Link({ link, scope, variables }: LinkProps) {
  const { params } = useUrlState();
  const { from, to } = useTimeRange();
  const added = new URLSearchParams(link['keepTime'] === true ? { from, to } : {});
  for (const variable of link['includeVars'] === true ? variables : []) {
    if (variable.definition.type !== 'datasource')
      for (const value of urlValuesOf(variable)) added.append(`var-${variable.definition.name}`, value);
  }
  const pageParams = new URLSearchParams([...params].filter(([name]) => name === 'tenant' || name === 'tz'));
  const href = addressOf(displayed(text(link['url']), scope, 'glob'), location.href, added, pageParams);
  if (!href) return null;
  const isForeign = !href.startsWith('./');
  return (
    <a
      href={href}
      title={displayed(text(link['tooltip']), scope)}
      {...(isForeign && { target: '_blank', rel: 'noopener noreferrer' })}
    >
      <bdi>{displayed(text(link['title']), scope) || href}</bdi>
    </a>
  );
}

/** Links to the other dashboards that have all of the link's tags. */
function TaggedLinks({ link, ...props }: LinkProps) {
  const own = useUrlState().params.get('uid');
  const { data: all, error } = useRequest('dashboards', listDashboards);
  const found = all?.filter(
    ({ uid, tags }) => uid !== own && list(link['tags']).every((tag) => tags.includes(text(tag))),
  );
  if (!found?.length)
    return (
      <p class="faint">{error?.message ?? (found ? 'No other dashboard has these tags.' : 'Loading…')}</p>
    );
  return found.map(({ uid, title }) => (
    <Link
      key={uid}
      link={{ ...link, title, url: `./dashboards?uid=${encodeURIComponent(uid)}` }}
      {...props}
    />
  ));
}

export function Links({ owner, ...props }: Omit<LinkProps, 'link'> & { owner: Json }) {
  return objects(owner['links'])
    .slice(0, MAX_LINKS)
    .map((link, index) =>
      link['type'] === 'dashboards' ? (
        <Popup
          key={index}
          class="link"
          button={
            <>
              <bdi>{text(link['title']) || 'Related dashboards'}</bdi>
              <Glyph name="down" />
            </>
          }
        >
          {() => (
            <div class="dash-menu">
              <TaggedLinks link={link} {...props} />
            </div>
          )}
        </Popup>
      ) : (
        <Link key={index} link={link} {...props} />
      ),
    );
}
