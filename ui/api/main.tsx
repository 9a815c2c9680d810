// The reference of the REST API, rendered from openapi.json.
import { render } from 'preact';
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { API } from '../shared/api';
import { capital, plural } from '../shared/format';
import { Icon } from '../shared/icons';
import { useJson } from '../shared/live';
import { type Description, membersOf, type Route, routesOf } from '../shared/openapi';
import { Empty, loaded, Search, Section } from '../shared/parts';
import { useRedraw } from '../shared/redraw';
import { parameter } from '../shared/route';
import { Toast } from '../shared/toast';
import { Members, Operation, prose } from './operation';

const titleOf = (tag: string): string => capital(tag.replaceAll('-', ' '));

/** The routes that have all words of the search, by their tags. */
function topicsOf(routes: Route[], search: string): [string, Route[]][] {
  const words = search.toLowerCase().split(' ');
  const found = routes.filter(({ method, path, summary }) =>
    words.every((word) => `${method} ${path} ${summary}`.toLowerCase().includes(word)),
  );
  return [...Map.groupBy(found, (route) => route.tags[0])].sort(([a], [b]) => a.localeCompare(b));
}

const Topic = ({ tag, routes }: { tag: string; routes: Route[] }) => (
  <div id={tag}>
    <Section title={titleOf(tag)}>
      <div>
        {routes.map((route) => (
          <Operation key={route.operationId} route={route} />
        ))}
      </div>
    </Section>
  </div>
);

function Reference() {
  useRedraw();
  const api = useJson<Description>('/openapi.json');
  const routes = useMemo(() => (api.data ? routesOf(api.data) : []), [api.data]);
  const search = parameter('q');
  const topics = topicsOf(routes, search);

  // The browser has looked for the topic in the address before it was there.
  useLayoutEffect(() => {
    if (location.hash) document.getElementById(location.hash.slice(1))?.scrollIntoView();
  }, [api.data]);

  const show = ({ info, components }: Description) => (
    <>
      <p>{prose(info.description)}</p>
      {!topics.length && <Empty title={`No operation matches “${search}”`} />}
      {topics.map(([tag, members]) => (
        <Topic key={tag} tag={tag} routes={members} />
      ))}
      <Section title="Errors">
        <p>
          All errors are <code>application/problem+json</code>.
        </p>
        <Members members={membersOf(components.schemas.Problem)} />
      </Section>
    </>
  );

  return (
    <>
      <div class="console">
        <nav class="sidebar" aria-label="Topics">
          <a class="brand" href="/">
            <Icon name="angarium" size={22} />
            Angarium
          </a>
          <div class="links">
            {topics.map(([tag]) => (
              <a class="nav-item" href={`#${tag}`}>
                {titleOf(tag)}
              </a>
            ))}
          </div>
        </nav>
        <main class="page reference">
          <header>
            <div>
              <h1>REST API</h1>
              <p class="secondary">{api.data && `${plural(routes.length, 'operation')} below ${API}.`}</p>
            </div>
            <div class="tools">
              <Search label="Find an operation" />
              <a class="button" href={`${API}/openapi.json`}>
                openapi.json
              </a>
            </div>
          </header>
          <div class="content">{loaded(api, show)}</div>
        </main>
      </div>
      <Toast />
    </>
  );
}

render(<Reference />, document.body);
