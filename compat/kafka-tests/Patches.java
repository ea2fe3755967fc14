package kafkatests;

import static net.bytebuddy.matcher.ElementMatchers.any;
import static net.bytebuddy.matcher.ElementMatchers.namedOneOf;
import static net.bytebuddy.matcher.ElementMatchers.not;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import net.bytebuddy.agent.ByteBuddyAgent;
import net.bytebuddy.agent.builder.AgentBuilder;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner.Typing;

/** Changes methods of Kafka's classes as they are loaded. The public members are used by the changed methods. */
public final class Patches {
    public record Call(Object self, String method, Object[] args) {}

    public interface Body {
        Object run(Call call) throws Throwable;
    }

    interface Action {
        void run() throws Exception;
    }

    /** Both by "class#method". */
    private static final Map<String, Body> BODIES = new HashMap<>();
    private static final Map<String, Action> PROLOGUES = new HashMap<>();

    /** Replaces methods, with all their overloads. Spaces separate the names. */
    static void replace(String type, String methods, Body body) {
        for (String method : methods.split(" ")) {
            BODIES.put(type + "#" + method, body);
        }
    }

    static void skip(String type, String methods) {
        replace(type, methods, call -> null);
    }

    static void before(String type, String method, Action action) {
        PROLOGUES.put(type + "#" + method, action);
    }

    static void install() {
        var methods = new HashSet<>(BODIES.keySet());
        methods.addAll(PROLOGUES.keySet());
        String[] types = methods.stream().map(method -> method.split("#")[0]).toArray(String[]::new);
        new AgentBuilder.Default()
            .disableClassFormatChanges()
            .with(AgentBuilder.RedefinitionStrategy.RETRANSFORMATION)
            .with(AgentBuilder.Listener.StreamWriting.toSystemError().withErrorsOnly())
            .ignore(not(namedOneOf(types)))
            .type(any())
            .transform((builder, type, loader, module, domain) -> builder.visit(
                Advice.to(Patches.class).on(method -> methods.contains(type.getName() + "#" + method.getName()))))
            .installOn(ByteBuddyAgent.getInstrumentation());
    }

    /** Runs the prologue of a method. Returns its replacement, or null if the original runs. */
    public static Body enter(String type, String method) throws Exception {
        String key = type + "#" + method;
        PROLOGUES.getOrDefault(key, () -> {}).run();
        return BODIES.get(key);
    }

    @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
    static Body onEnter(@Advice.Origin("#t") String type, @Advice.Origin("#m") String method) throws Exception {
        return enter(type, method);
    }

    @Advice.OnMethodExit
    static void onExit(
            @Advice.Enter Body replacement,
            @Advice.This(optional = true) Object self,
            @Advice.Origin("#m") String method,
            @Advice.AllArguments Object[] args,
            @Advice.Return(readOnly = false, typing = Typing.DYNAMIC) Object result) throws Throwable {
        if (replacement != null) {
            result = replacement.run(new Call(self, method, args));
        }
    }

    /** Reads a private field. */
    @SuppressWarnings("unchecked")
    static <T> T field(Object owner, String name) throws ReflectiveOperationException {
        var field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return (T) field.get(owner);
    }
}
