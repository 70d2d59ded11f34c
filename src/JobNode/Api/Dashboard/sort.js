// Fetches a job list and sorts it. Client-side sort orders apply only if the whole list was fetched.
import { ApiError, request } from "./api.js";
import { maxPageSize, readJobs } from "./paging.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./route.js").Route} Route
 */

/** @param {{ name: string | null, id?: string }} one @param {{ name: string | null, id?: string }} other */
export const byName = (one, other) =>
  (one.name ?? one.id ?? "").localeCompare(other.name ?? other.id ?? "", "en", { numeric: true });

/** Client-side orders; the server sorts by time. @type {Record<string, ((one: Job, other: Job) => number) | undefined>} */
const orders = { name: byName, size: (one, other) => other.iterations - one.iterations };

/**
 * @param {Route} list
 * @param {number} limit how many jobs to return
 * @param {() => boolean} isCurrent returns false to abort
 * @returns {Promise<{ jobs: Job[], hasMore: boolean, isComplete: boolean }>} isComplete: the entire list was fetched
 */
export const readSorted = async (list, limit, isCurrent) => {
  if (/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(list.search)) {
    try {
      return { jobs: [JSON.parse(await request("GET", `jobs/${list.search}`))], hasMore: false, isComplete: true };
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 404) throw error;
      return { jobs: [], hasMore: false, isComplete: true };
    }
  }
  // Filtered lists have no count, so fetch a full page to find out whether the list is small enough to sort.
  const order = orders[list.sort], wanted = order || list.client || list.search ? Math.max(limit, maxPageSize) : limit;
  const { jobs, hasMore } = await readJobs(list, wanted, isCurrent);
  if (order && !hasMore) jobs.sort(order);
  return { jobs: jobs.slice(0, limit), hasMore: hasMore || jobs.length > limit, isComplete: !hasMore };
};
