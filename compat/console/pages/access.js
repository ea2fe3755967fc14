// ACLs, users and quotas.
"use strict";
const { act, lose, press, see, used, visit } = require("../support/browser.js");

module.exports = {
  async access() {
    await visit("/acls", "ACLs");
    await act("Add ACL", "add_acl", { Principal: "alice", Operations: "Read\nDescribe", Resource: "orders" }, { verb: "Add" });
    await see("User:alice", "main");
    await press("Remove: User:alice may Read orders");
    used.add("remove_acl");
    await press("Remove");
    await lose("User:alice\tallow\tRead");
    await visit("/users", "Users");
    await act("Add user", "set_user_password", { User: "walker", Password: "secret-of-a-test" }, { verb: "Add" });
    await see("walker", "main");
    await act("Remove walker", "remove_user", {}, { verb: "Remove", typed: "walker" });
    await visit("/quotas", "Quotas");
    await act("Set quotas", "set_quotas", { Quotas: "producer_byte_rate=1048576", User: "walker" }, { verb: "Set" });
    await see("1.0 MiB/s written", "main");
    await act("Remove producer_byte_rate of user walker", "remove_quotas", {}, { verb: "Remove" });
  },
};
