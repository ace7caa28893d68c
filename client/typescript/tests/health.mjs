// Prints the result of a health check of each URL in the arguments.
import { checkHTTP } from "doozer-client";

for (const url of process.argv.slice(2)) {
  try {
    await checkHTTP(url).run(new AbortController().signal);
    console.log("healthy");
  } catch (why) {
    console.log(why.message, ...Object.values(why));
  }
}
