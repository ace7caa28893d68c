// The forms for the path of a new file.

import { button } from "./button.js";
import { checkPath, explain } from "./files.js";
import { element } from "./line.js";
import { resolvePath } from "./path.js";

let forms = 0; // the number of forms so far, for their ids

// A form for the name of a new file in a directory, or for a full path.
export function newFile(dir, create) {
  const form = element("form", "new-file");
  const label = element("label", "", `New file in ${dir}`);
  const name = element("input", "field");
  label.htmlFor = name.id = `new-file-${forms++}`;
  name.required = true;
  name.placeholder = "name, or /full/path";
  name.autocapitalize = "off";
  name.autocomplete = "off";
  const submit = element("button", "", "Create");
  const problem = element("p", "message");
  problem.role = "alert";
  form.append(label, name, submit, problem);
  name.addEventListener("input", () => problem.replaceChildren());
  form.addEventListener("submit", async (e) => {
    e.preventDefault();
    const typed = name.value;
    const path = resolvePath(dir === "/" ? dir : `${dir}/`, typed);
    const refusal = path === "/" ? "The file needs a name." : await checkPath(path).then(() => "", explain);
    if (name.value !== typed || !form.checkVisibility()) return; // the user has gone on meanwhile
    problem.textContent = refusal;
    if (problem.textContent) name.focus();
    else create(path);
  });
  return form;
}

// A button that opens a form for a path anywhere in the tree.
export function newFileButton(create) {
  const dialog = element("dialog");
  const form = newFile("/", (path) => {
    dialog.close();
    form.reset();
    create(path);
  });
  dialog.addEventListener("keydown", (e) => e.stopPropagation()); // Escape closes only the dialog
  dialog.append(form);
  const el = element("span", "begin");
  el.append(button("New file", () => dialog.showModal()), dialog);
  return el;
}
