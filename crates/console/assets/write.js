// The tab that writes records: text, bytes, or JSON for a schema, with a form for its fields.
import { csvImport } from "./csv-import.js";
import { api, check, empty, failed, h, may, path, post, say } from "./dom.js";
import { filledForm, form } from "./form.js";
import { headerFields, hexOf } from "./headers.js";
import { recordFile } from "./record-file.js";

/** Forms with input that has not been sent, by the address of their page. They are shown again when the user returns. */
const drafts = new Map();
const MAX_DRAFTS = 20;

const option = (value, label) => h("option", { value }, label);
const isDecoded = (part) => part?.text != null && (part.schema_id ?? part.schema_guid) != null && !part.schema_error;

/** The format and the text in which a key or value is edited without a change of its bytes. */
function editable(given, schema, isMultiline) {
  if (!given) return { format: schema?.form ? "form" : "text", text: "" };
  if (isDecoded(given)) {
    const isLatest = schema?.form && (given.schema_id ?? schema.id) === schema.id;
    if (!isLatest && given.schema_id == null) throw new Error("The record's schema has only a GUID, and the topic has no subject; use “Copy as command” instead.");
    return { format: isLatest ? "json" : "own", text: given.text_with_branches ?? given.text };
  }
  if (given.hex != null) return { format: "hex", text: given.hex };
  // An input element removes line breaks, and a text area turns them all into line feeds.
  const breaks = new Set(given.text.match(/\r\n?|\n/g));
  if (breaks.size > (isMultiline ? 1 : 0) || breaks.has("\r")) return { format: "hex", text: hexOf(given.text) };
  return { format: "text", text: given.text, hasCrlf: breaks.has("\r\n") };
}

/** Key or value: its format, and the control for the format. All formats but the form share one text. */
function part(name, schema, given) {
  const isValue = name === "value", title = isValue ? "Value" : "Key", start = editable(given, schema, isValue);
  // An empty field means no key, unless the record to begin with has an empty one.
  const isOptional = !isValue && !(given && start.text === "");
  const area = h(isValue ? "textarea" : "input", { placeholder: isOptional ? "none" : "empty", "data-path": name, "aria-label": title });
  area.value = start.text;
  const messages = schema?.messages ?? [];
  const message = h("select", { "aria-label": `Message type of the ${name}`, change: () => draw() }, messages.map((one) => option(one.name, one.name)));
  // A message that the latest schema lacks stays selected, so that the server refuses it.
  if (given?.message && !messages.some((one) => one.name === given.message)) message.append(option(given.message, given.message));
  if (given?.message) message.value = given.message;
  const kinds = [["text", "Text"], ["hex", "Hexadecimal"], ...schema?.form ? [["json", "JSON with schema"], ["form", "Form"]] : [],
    ...start.format === "own" ? [["own", `JSON with schema ID ${given.schema_id}`]] : []];
  const kind = h("select", { "aria-label": `Format of the ${name}`, change: () => draw() }, kinds.map(([value, label]) => option(value, label)));
  const problem = h("div"), control = h("div", { input() { isEdited = true; problem.replaceChildren(); } });
  const hasSchema = () => !["text", "hex"].includes(kind.value);
  let drawn = null, isEdited = false;

  /** Moves the content into the control of the chosen format. */
  function draw() {
    if (drawn && (isEdited || area.value || kind.value === "json")) area.value = drawn.text() ?? "";
    const input = messages[message.selectedIndex]?.form ?? schema?.form;
    [drawn, isEdited] = [kind.value !== "form" ? null : area.value.trim() ? filledForm(input, name, area.value) : form(input, name), false];
    problem.replaceChildren();
    if (kind.value === "form" && !drawn) {
      kind.value = "json";
      problem.append(h("p", { class: "notice warn", role: "alert" }, "The form cannot hold this text, so it stays JSON; correct or clear it to use the form."));
    }
    message.hidden = message.length < 2 || !hasSchema();
    control.replaceChildren(drawn?.element ?? area);
  }
  kind.value = start.format;
  draw();
  const note = [schema?.form ? `${schema.subject}, version ${schema.version} (${schema.type})` : schema?.error, start.hasCrlf && "line breaks are CRLF"].filter(Boolean).join("; ");
  return {
    element: h("fieldset", {}, h("legend", {}, title, " ", kind, " ", message.length > 1 && message, note && h("span", { class: "muted" }, " ", note)), problem, control),
    isHex: () => kind.value === "hex",
    /** The members of the request, which has one flag `hex` for both key and value. */
    read(isHexRequest) {
      const typed = drawn ? drawn.text() : area.value;
      if (isOptional && !typed) return {};
      if (hasSchema()) {
        const source = kind.value === "own" ? { [`${name}_schema_id`]: given.schema_id } : { [`${name}_subject`]: schema.subject };
        return { [name]: typed, ...source, [`${name}_message`]: message.value || undefined };
      }
      const text = start.hasCrlf ? typed.replaceAll("\n", "\r\n") : typed;
      return { [name]: kind.value === "hex" ? typed : isHexRequest ? hexOf(text) : text };
    },
  };
}

/** Shows an error beside its field, or beside the nearest one around it. */
function mark(root, error) {
  for (let names = (error.field ?? "").split("."); names.length && names[0]; names = names.slice(0, -1)) {
    const control = root.querySelector(`[data-path="${CSS.escape(names.join("."))}"]`);
    if (!control) continue;
    control.setAttribute("aria-invalid", "true");
    control.after(h("p", { class: "bad", role: "alert", "data-mark": true }, error.message));
    control.focus?.();
    return true;
  }
  return false;
}

function unmark(root) {
  root.querySelectorAll("[data-mark]").forEach((mark) => mark.remove());
  root.querySelectorAll("[aria-invalid]").forEach((control) => control.removeAttribute("aria-invalid"));
}

/** The complete record at the place `PARTITION:OFFSET`. Lists have only the beginning of a long one. */
async function recordAt(topic, place) {
  const [partition, offset] = place.split(":");
  const { records: [found] } = await api(`${path("topics", topic, "records")}?${new URLSearchParams({ partition, from: "offset", offset, limit: 1, whole: 1 })}`);
  if (String(found?.offset) !== offset) throw new Error(`The record ${place} no longer exists; choose another one in the Records tab.`);
  return found;
}

/** `given` is a record to begin with, and `changed(hasInput)` is called when the user has typed or sent something. */
function recordForm(topic, partitions, schemas, given, changed) {
  const partition = h("select", {}, option("", "By key"), partitions.map((p) => option(String(p.partition), String(p.partition))));
  const key = part("key", schemas.key, given?.key), value = part("value", schemas.value, given?.value);
  // Encoding puts the schema ID before the data, where a header with the former ID would override it.
  const namesSchema = ({ name }) => ["key", "value"].some((side) => name === `__${side}_schema_id` && isDecoded(given[side]));
  const headers = headerFields(given?.headers.filter((header) => !namesSchema(header)) ?? []);
  const tombstone = check("No value (tombstone)", { checked: given?.value === null, change() { value.element.hidden = tombstone.box.checked; } });
  value.element.hidden = tombstone.box.checked;
  const send = h("button", { class: "main" }, "Send"), result = h("div", { role: "status" });
  let isSure = false, isSending = false, edits = 0;
  const calm = () => { isSure = false; send.textContent = "Send"; unmark(form); result.replaceChildren(); };
  const form = h("form", {
    class: "write", "data-long": true,
    input() { edits++; calm(); changed(true); },
    async submit(event) {
      event.preventDefault();
      if (isSending) return;
      const hex = key.isHex() || value.isHex(), sent = edits;
      const body = {
        ...key.read(hex), ...!tombstone.box.checked && value.read(hex), hex, headers: headers.read(),
        partition: partition.value === "" ? null : Number(partition.value), careful: !isSure,
      };
      calm();
      // A disabled button would lose the focus.
      [isSending, send.ariaDisabled] = [true, "true"];
      try {
        const written = await post(path("topics", topic, "records"), body);
        const at = `?partition=${written.partition}&from=offset&offset=${written.offset}`;
        result.replaceChildren(h("p", { class: "notice" }, `Written to partition ${written.partition} at offset ${written.offset}. `, h("a", { href: path("topics", topic) + at }, "Show record")));
        say(`Written to ${written.partition}:${written.offset}`);
        changed(sent !== edits);
        announce();
      } catch (error) {
        if (error.status === 409 && sent === edits) { isSure = true; send.textContent = "Write anyway"; }
        if (sent !== edits || !mark(form, error)) result.replaceChildren(failed(error));
      }
      [isSending, send.ariaDisabled] = [false, null];
    },
  }, key.element, value.element, tombstone.element, headers.element, h("label", {}, "Partition", partition), h("div", {}, send), result);
  return form;
}

/** Tells the page that the topic has new records. */
const announce = () => document.dispatchEvent(new Event("written"));

/** The tab that writes a record. The parameter `like` of its address is the place of a record to begin with. */
export async function writeTab(topic, partitions) {
  if (!may("produce_records", { topic })) return empty("You cannot write records to this topic: the console is read-only, or your permissions do not allow it.");
  const address = location.pathname + location.search, like = new URL(location).searchParams.get("like");
  const [schemas, given] = await Promise.all([
    api(path("topics", topic, "schemas")).catch((error) => ({ value: { error: error.message } })), like && !drafts.has(address) ? recordAt(topic, like) : undefined,
  ]);
  const form = drafts.get(address) ?? recordForm(topic, partitions, schemas, given, (hasInput) => {
    drafts.delete(address);
    if (hasInput) drafts.set(address, form);
    if (drafts.size > MAX_DRAFTS) drafts.delete(drafts.keys().next().value);
  });
  const files = may("load_records", { topic }) && [h("details", {}, h("summary", {}, "Import a file"), csvImport(topic, schemas)), recordFile(topic, announce)];
  return h("div", {}, files && h("div", { class: "files" }, files), form);
}
