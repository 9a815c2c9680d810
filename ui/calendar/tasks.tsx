// The page of the user's tasks, from all task lists.
import { useKeys } from '../app/keys';
import { t } from '../shared/language';
import { Choice } from '../shared/parts';
import { parameter, select } from '../shared/route';
import { COLLECTIONS, CollectionsButton, CollectionsPanel } from './collections';
import { useCollections } from './items';
import { addTask, isLate, type Task, TaskList, useTasks } from './task-list';

function summary(tasks: Task[], isDone: boolean): string {
  const count = tasks.length;
  const late = tasks.filter(isLate).length;

  if (isDone) return t('{count, plural, one {# task is} other {# tasks are}} done.', { count });
  if (late)
    return t('{count, plural, one {# task is} other {# tasks are}} open, {late, number} overdue.', { count, late });
  return t('{count, plural, one {# task is} other {# tasks are}} open.', { count });
}

export default function Tasks() {
  const isDone = parameter('show') === 'done';
  const lists = useCollections('tasks').data ?? [];
  const tasks = useTasks(isDone);

  useKeys(t('Tasks'), {
    c: [t('Add task'), () => addTask(lists)],
    Escape: parameter('id') ? [t('Close details'), () => select(null)] : null,
  });

  return (
    <main class="view tasks-view">
      <header>
        <div>
          <h1>{t('Tasks')}</h1>
          <p class="secondary">{tasks.data && summary(tasks.data, isDone)}</p>
        </div>
        <div class="tools">
          <Choice options={{ '': t('Open|tasks'), done: t('Done|tasks') }} />
          <CollectionsButton kind="tasks" />
          <button class="primary" onClick={() => addTask(lists)}>
            {t('Add task')}…
          </button>
        </div>
      </header>
      <div class="split">
        <div class="tasks-column">
          <TaskList tasks={tasks} lists={lists} isDone={isDone} />
        </div>
        {parameter('id') === COLLECTIONS && <CollectionsPanel kind="tasks" />}
      </div>
    </main>
  );
}
