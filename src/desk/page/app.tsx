// The frame around the screens: navigation, search and the session.
import { useEffect, useLayoutEffect, useRef, useState, type ComponentType } from 'react';
import { get, request } from './api/client';
import type { Reply } from './api/types';
import { SearchForm } from './components/forms';
import { ErrorBoundary, ErrorPage, Loading, NotFound } from './components/screen';
import { Activity } from './screens/activity';
import { Cause } from './screens/cause';
import { Causes } from './screens/causes';
import { Doctor } from './screens/doctor';
import { Help } from './screens/help';
import { JobScreen } from './screens/job';
import { Jobs } from './screens/jobs';
import { Letters } from './screens/letters';
import { MessageScreen } from './screens/message';
import { Overview } from './screens/overview';
import { QueueScreen } from './screens/queue';
import { Queues } from './screens/queues';
import { Search } from './screens/search';
import { Server } from './screens/server';
import { SignIn, SignOnAgain } from './screens/sign_in';
import { Sources } from './screens/sources';
import { Tokens } from './screens/tokens';
import { Topic, Topics } from './screens/topics';
import { Workers } from './screens/workers';
import { setPreference, usePreference, type Preference } from './state/preferences';
import { REFRESH_MS, refresh, useResource } from './state/resource';
import { href, navigate, useLocation, type Route } from './state/route';
import { SessionContext } from './state/session';

type Screens = Record<string, ComponentType<{ route: Route }>>;

/** Each item links to its first screen. */
const NAVIGATION: Record<string, { label: string; key?: string; screens: Screens }[]> = {
  Failures: [
    { label: 'Overview', key: 'go', screens: { '': Overview, 'sign-in': Overview } },
    { label: 'Causes', key: 'gc', screens: { causes: Causes, cause: Cause } },
    { label: 'Dead letters', key: 'gl', screens: { letters: Letters, letter: MessageScreen } },
    { label: 'Redrives', key: 'gr', screens: { redrives: Jobs, redrive: JobScreen, discard: JobScreen, job: JobScreen } },
  ],
  Messaging: [
    { label: 'Queues', key: 'gq', screens: { queues: Queues, queue: QueueScreen } },
    { label: 'Topics', screens: { topics: Topics, topic: Topic } },
    { label: 'Sources', screens: { sources: Sources } },
    { label: 'Workers', key: 'gw', screens: { workers: Workers } },
  ],
  System: [
    { label: 'Activity', key: 'ga', screens: { activity: Activity } },
    { label: 'Doctor', key: 'gd', screens: { doctor: Doctor } },
    { label: 'Server', screens: { server: Server } },
    { label: 'Tokens', screens: { tokens: Tokens } },
    { label: 'Help', screens: { help: Help } },
  ],
};

const SCREENS = new Map(
  Object.values(NAVIGATION)
    .flat()
    .flatMap((item) => Object.entries(item.screens)),
).set('search', Search);

function PreferenceSelect({ name, label, options }: { name: Preference; label: string; options: Record<string, string> }) {
  return (
    <label>
      {label}
      <select value={usePreference(name)} onChange={(event) => setPreference(name, event.target.value)}>
        {Object.entries(options).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

function SignOut({ session: { name, sso, sign_out_url: url } }: { session: Reply<'/session'> }) {
  const [error, setError] = useState<Error>();
  if (sso)
    return (
      <p>
        <span>{name}</span>
        {url && <a href={url}>Sign out</a>}
      </p>
    );
  return (
    <p>
      <span>{name ?? localStorage.getItem('actor')}</span>
      <button className="link" onClick={() => request('delete', '/session').then(refresh, setError)}>
        Sign out
      </button>
      {error && <span role="alert">{error.message}</span>}
    </p>
  );
}

function Links({ screen, onClick }: { screen: string; onClick(): void }) {
  return (
    <>
      {Object.entries(NAVIGATION).map(([title, items]) => (
        <div key={title}>
          <small>{title}</small>
          {items.map(({ label, key, screens }) => (
            <a
              key={label}
              href={href(Object.keys(screens)[0])}
              data-key={key}
              aria-current={Object.hasOwn(screens, screen) && 'page'}
              onClick={onClick}
            >
              {label}
            </a>
          ))}
        </div>
      ))}
    </>
  );
}

export function App() {
  const route = useLocation();
  const session = useResource(
    'session',
    () => get('/session'),
    (data) => (data ? 60_000 : REFRESH_MS),
  );
  const theme = usePreference('theme');
  const [isMenuOpen, setMenuOpen] = useState(false);
  const main = useRef<HTMLElement>(null);
  const path = href(route.screen, route.id);
  const Screen = SCREENS.get(route.screen) ?? NotFound;
  const isSignedOut = session.status === 'signed-out';
  const [usesSso, setUsesSso] = useState(false);
  if (session.data?.sso && !usesSso) setUsesSso(true);

  useLayoutEffect(() => document.documentElement.setAttribute('data-theme', theme), [theme]);
  useEffect(() => {
    scrollTo(0, 0);
    main.current?.focus({ preventScroll: true });
  }, [path]);

  return (
    <>
      <header id="top">
        <button id="skip" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <a className="brand" href={href('')}>
          Nixie
        </a>
        {!isSignedOut && (
          <>
            <SearchForm
              id="search"
              label="Search all queues"
              placeholder="Search by ID, text or filter"
              value={route.screen === 'search' ? route.query.q : ''}
              onSearch={(q) => navigate(href('search', '', { q }))}
            />
            <button id="menu" aria-expanded={isMenuOpen} onClick={() => setMenuOpen(!isMenuOpen)}>
              Menu
            </button>
          </>
        )}
        <small className="host">{location.host}</small>
      </header>
      {!isSignedOut && (
        <nav id="sidebar" aria-label="Main" className={isMenuOpen ? 'open' : undefined}>
          <Links screen={route.screen} onClick={() => setMenuOpen(false)} />
          <div className="preferences">
            <PreferenceSelect name="theme" label="Theme" options={{ '': 'System', light: 'Light', dark: 'Dark' }} />
            <PreferenceSelect name="times" label="Times" options={{ '': 'Relative', exact: 'Exact' }} />
            {session.data?.authenticated && <SignOut session={session.data} />}
          </div>
        </nav>
      )}
      <main id="main" ref={main} tabIndex={-1}>
        {isSignedOut && (usesSso ? <SignOnAgain /> : <SignIn />)}
        {session.status === 'loading' && <Loading />}
        {session.status === 'error' && <ErrorPage error={session.error} />}
        {session.data && (
          <SessionContext.Provider value={session.data}>
            <ErrorBoundary key={path}>
              <Screen route={route} />
            </ErrorBoundary>
          </SessionContext.Provider>
        )}
      </main>
    </>
  );
}
