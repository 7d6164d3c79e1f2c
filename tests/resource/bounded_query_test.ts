import assert from "node:assert/strict";
import { boundedQuery } from "../../src/resource/process/bounded_query.ts";

Deno.test("a blocked query times out for all callers, and is not repeated while it is pending", async () => {
  const answers: PromiseWithResolvers<string>[] = [];
  const ask = boundedQuery(() => {
    const answer = Promise.withResolvers<string>();
    answers.push(answer);
    return answer.promise;
  }, "late");
  assert.deepEqual(await Promise.all([ask(), ask()]), ["late", "late"]);
  assert.equal(await ask(), "late");
  assert.equal(answers.length, 1);
  const heard = ask();
  answers[0]!.resolve("well");
  assert.equal(await heard, "well");
  const next = ask();
  answers[1]!.resolve("again");
  assert.equal(await next, "again");
});
