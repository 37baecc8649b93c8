// Connects a screen's loader to its view, and renders every state in which the data is missing or out of date.
import { Component, useContext, useEffect, useState, type ComponentType, type ReactNode } from 'react';
import { hasStatus } from '../api/client';
import { REFRESH_MS, refresh, useResource, type LoadTask } from '../state/resource';
import { NO_DIALOG, QueryContext, href, type Route } from '../state/route';
import { SessionContext } from '../state/session';
import { Card, Notice, PageHeader, Time } from './basics';

export type Loaded<Load extends (...args: never[]) => unknown> = Awaited<ReturnType<Load>>;

export const Loading = () => (
  <div className="skeleton" role="status" aria-label="Loading">
    <div />
    <div />
    <div />
  </div>
);

export const Progress = ({ text, onCancel }: { text: string; onCancel(): void }) => (
  <p className="scan" role="status">
    {text}{' '}
    <button type="button" onClick={onCancel}>
      Cancel
    </button>
  </p>
);

export const NotFound = ({ detail }: { detail?: string; route?: Route }) => (
  <PageHeader title="Not found">
    {detail} It may have been deleted, or the link may be incomplete. <a href={href('')}>Go to the overview</a>
  </PageHeader>
);

/** For the roles produce and consume, which cannot monitor. */
const ApplicationToken = ({ roles }: { roles: string[] }) => (
  <>
    <PageHeader title="This token is for applications">
      It can {roles.map((role) => (role === 'produce' ? 'send' : 'process')).join(' and ')} messages, and view its{' '}
      <a href={href('queues')}>queues</a> and <a href={href('topics')}>topics</a>.
    </PageHeader>
    <Card title="To investigate failures">
      <p>
        Sign in with a token that has the read role, or the operate role to redrive, edit and discard. An administrator can create one on
        the Tokens screen, or with this command:
      </p>
      <pre>nixie token create NAME --role read</pre>
    </Card>
  </>
);

export function ErrorPage({ error }: { error: Error }) {
  const session = useContext(SessionContext);
  if (hasStatus(error, 403) && session && !session.sso && !session.roles.includes('monitor'))
    return <ApplicationToken roles={session.roles} />;
  if (hasStatus(error, 404)) return <NotFound detail={error.message} />;
  return (
    <>
      <PageHeader title={hasStatus(error, 403) ? 'Access denied' : 'This page could not be loaded'} />
      <Notice tone="bad">{error.message}</Notice>
    </>
  );
}

export class ErrorBoundary extends Component<{ children: ReactNode }> {
  state: { error?: Error } = {};
  static getDerivedStateFromError = (error: Error) => ({ error });
  render = () => (this.state.error ? <ErrorPage error={this.state.error} /> : this.props.children);
}

export function defineScreen<T extends object>(
  load: (route: Route, task: LoadTask<T>) => Promise<T>,
  View: ComponentType<NoInfer<T>>,
  interval: (data?: T) => number = () => REFRESH_MS,
) {
  return function Screen({ route }: { route: Route }) {
    const query = { ...route.query, ...NO_DIALOG };
    const resource = useResource<T>(JSON.stringify(query), (task) => load(route, task), interval);
    const { status, data } = resource;
    const progress = status === 'loading' && resource.progress;

    // While another page or tab loads, the previous one stays, dimmed, to keep the scroll position and the focus.
    const [previous, setPrevious] = useState({ data, query });
    if (status !== 'loading' && data !== previous.data) setPrevious({ data, query });
    const shown = data || progress ? { data, query: route.query } : previous;

    useEffect(() => {
      if (status === 'signed-out') refresh(); // The frame reloads the session and shows the sign-in form.
    }, [status]);

    if (status === 'error') return <ErrorPage error={resource.error} />;
    if (status === 'cancelled')
      return (
        <PageHeader title="Cancelled">
          The search was stopped before it finished.{' '}
          <button className="link" onClick={() => location.reload()}>
            Start again
          </button>
        </PageHeader>
      );
    return (
      <div className={data ? 'screen' : 'screen outdated'} aria-busy={status === 'loading'}>
        {status === 'stale' && (
          <Notice tone="bad">
            {resource.error.message} Showing data from <Time at={resource.loadedAt} exact />. Retrying.
          </Notice>
        )}
        {status === 'ready' && resource.isSnapshot && (
          <Notice>
            Results as of <Time at={resource.loadedAt} exact />.{' '}
            <button className="link" onClick={refresh}>
              Refresh
            </button>
          </Notice>
        )}
        <QueryContext.Provider value={shown.query}>{shown.data ? <View {...shown.data} /> : <Loading />}</QueryContext.Provider>
        {progress && <Progress text={progress} onCancel={resource.cancel} />}
      </div>
    );
  };
}
