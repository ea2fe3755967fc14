/* Only for the instrumented binary of profile-guided optimization, which is linked with --wrap=_exit.
 * Ottla ends with _exit, which skips the handler that would write the profile. */

int __llvm_profile_write_file();
[[noreturn]] void __real__exit(int status);

[[noreturn]] void __wrap__exit(int status) {
    __llvm_profile_write_file();
    __real__exit(status);
}
