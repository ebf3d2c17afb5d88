"use strict";
// Find the first pair of changes that touch the same file.
var changes = cotal.input.changes;
var conflict = null;
search: for (var i = 0, n = changes.length; i < n; i++) {
  for (var j = i + 1; j < n; j++)
    for (var file in changes[i].files)
      if (file in changes[j].files) {
        conflict = { [file]: [changes[i].id, changes[j].id] };
        break search;
      }
}
var message = conflict == null ? "clean" : "conflict in " + Object.keys(conflict);
(async function () {
  await cotal.post("general", message, { name: "postResult" });
  cotal.output({ message: message, conflict: conflict });
})();
